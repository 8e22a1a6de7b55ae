package placement_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// drainResult plans a drain, and returns the result of its run.
func (f *fleet) drainResult(id raft.PeerID) error {
	f.t.Helper()
	return f.Run(f.t.Context(), f.must(f.Drain(f.t.Context(), id)), nil)
}

func TestDrainIsNotDoneWhileAGroupMayBeHidden(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.found(1, "a", "d", "e")
		f.boot("f")
		f.Kill("a", "b", "c")
		settle()
		settle()
		for range 2 { // the second plan has nothing to move
			require.ErrorContains(t, f.drainResult("a"), "only silent processes have")
		}
		require.Equal(t, "def", f.holders("g1"), "what can be seen is moved")

		f.Boot("b", "c")
		settle()
		settle()
		require.NoError(t, f.drainResult("a"))
		f.requireWhole()
	})
}

func TestDrainGoesOnWithoutTheAddressesOfLostProcesses(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.boot("f")
		f.Kill("a", "e", "f")
		settle()
		require.ErrorContains(t, f.drainResult("a"), "leave out the ones that are gone for good")
		f.Cluster = f.Operator()
		require.NoError(t, f.drainResult("a"))
		f.requireWhole()
	})
}

// outdate leaves a with a replica of g0 that has missed two changes, to the voters c, d and e.
func (f *fleet) outdate() {
	f.t.Helper()
	f.Kill("a")
	settle()
	f.run(f.Move(f.t.Context(), "g0", "a", "d"))
	settle()
	f.run(f.Move(f.t.Context(), "g0", "b", "e"))
	f.Kill("c", "d", "e")
	f.Boot("a")
}

func TestDrainDoesNotGoByALeftoverReplica(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		plan := f.must(f.Drain(t.Context(), "d"))
		f.outdate()
		f.Cluster = f.Operator("a", "b", "d")
		require.ErrorContains(t, f.Run(t.Context(), plan, nil), "too few voters of g0 answer")
	})
}

func TestDeletionDoesNotGoByALeftoverReplica(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.outdate()
		_, err := f.DeleteGroup(t.Context(), "g0")
		require.ErrorContains(t, err, "silent processes may be a majority of g0")
	})
}

func TestRepeatedDeletionIsNotDoneWhileAMajorityIsSilent(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		plan := f.must(f.DeleteGroup(t.Context(), "g0"))
		f.Kill("b", "c")
		require.NoError(t, f.Process("a").Remove(t.Context(), "g0"))
		require.ErrorContains(t, f.Run(t.Context(), plan, nil), "silent processes may be a majority")

		f.Boot("b", "c")
		f.deleteGroup("g0")
		require.Empty(t, f.Holders("g0"))
		f.Kill("b", "c")
		_, err := f.DeleteGroup(t.Context(), "g0")
		require.ErrorContains(t, err, "2 of the addresses don't answer")
	})
}
