package placement_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	rig "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// withOverload runs a test with the group g0 on a, b and c, and nothing on d. Commands take all of the group's time until
// the test calls endLoad, so a new replica stays behind.
func withOverload(t *testing.T, test func(t *testing.T, f *fleet, endLoad func())) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.BeforeReplica = func(_ raft.PeerID, o *node.Options, s *rig.State) error {
			o.Snapshot, s.Before = node.SnapshotPolicy{}, func() { time.Sleep(200 * time.Millisecond) }
			return nil
		}
		f.boot("a", "b", "c", "d")
		f.found(1, "a", "b", "c")
		var callers sync.WaitGroup
		load, cancel := context.WithCancel(t.Context())
		endLoad := func() { cancel(); callers.Wait() }
		defer endLoad()
		for range 4 {
			callers.Go(func() {
				for ; load.Err() == nil; time.Sleep(time.Millisecond) {
					_, _ = f.Member("a", "g0").Apply(load, nil) // The overloaded group may refuse the command.
				}
			})
		}
		time.Sleep(20 * time.Second)
		test(t, f, endLoad)
	})
}

func TestDrainReplacesADeadProcessDuringOverload(t *testing.T) {
	slow.Test(t)
	withOverload(t, func(t *testing.T, f *fleet, _ func()) {
		f.Kill("c")
		settle()
		settle()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		require.NoError(t, f.Run(ctx, f.must(f.Drain(ctx, "c")), nil))
		old := f.Member("a", "g0").Status()
		require.True(t, old.Configuration.IsVoter("d"))
		require.Greater(t, old.Applied, f.Member("d", "g0").Status().Applied+50, "the new replica is still behind")
	})
}

func TestMoveOffARunningProcessWaitsUntilItsTargetIsLevel(t *testing.T) {
	slow.Test(t)
	withOverload(t, func(t *testing.T, f *fleet, endLoad func()) {
		ended := make(chan error, 1)
		plan := f.must(f.Drain(t.Context(), "c"))
		go func() { ended <- f.Run(t.Context(), plan, nil) }()
		time.Sleep(90 * time.Second)
		require.Empty(t, ended)
		require.Equal(t, "abcd", f.holders("g0"))

		endLoad()
		require.NoError(t, <-ended)
		require.Equal(t, "abd", f.holders("g0"))
	})
}
