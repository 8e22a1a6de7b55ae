package placement_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// withFullDisks runs a test with three groups on a, b and c, whose disks are full, and nothing on d, e and f.
func withFullDisks(t *testing.T, test func(*testing.T, *fleet, map[raft.PeerID]*vfs.Mem)) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		disks := map[raft.PeerID]*vfs.Mem{}
		for _, id := range []raft.PeerID{"a", "b", "c"} {
			disks[id] = vfs.NewMem(rand.New(rand.NewPCG(1, 0)))
			disks[id].SetCapacity(8 << 20)
			t.Cleanup(vfs.Mount(f.Dir(id), disks[id]))
		}
		f.boot("a", "b", "c", "d", "e", "f")
		f.found(3, "a", "b", "c")
		for _, disk := range disks {
			disk.SetSpace(0)
		}
		// The log has preallocated space, which only commands use up.
		for _, size := range []int{128 << 10, 4 << 10, 100} {
			for g := range f.written {
				f.writeUntilFull(g, strings.Repeat("x", size))
			}
			settle()
		}
		settle()
		for g := range f.written {
			require.False(t, f.Leader(g).Health().CanCommit)
		}
		test(t, f, disks)
	})
}

func (f *fleet) writeUntilFull(g raft.GroupID, command string) {
	for {
		if _, err := f.Leader(g).Apply(f.t.Context(), []byte(command)); err != nil {
			require.ErrorIs(f.t, err, raft.ErrDiskFull)
			return
		}
		f.written[g] = append(f.written[g], command)
		time.Sleep(10 * time.Millisecond)
	}
}

// drainFull drains a process that may be too full to store the drain. The first run then fails, but moves all replicas.
func (f *fleet) drainFull(id raft.PeerID) {
	f.t.Helper()
	if err := f.Run(f.t.Context(), f.must(f.Drain(f.t.Context(), id)), nil); err != nil {
		require.ErrorContains(f.t, err, "(failed: 1, not begun: 1); a new plan continues from there: mark")
	}
	settle()
	left := f.must(f.Drain(f.t.Context(), id))
	require.Empty(f.t, left.Skipped)
	require.Empty(f.t, left.Steps)
}

func TestDrainsMoveGroupsOffFullDisks(t *testing.T) {
	slow.Test(t)
	withFullDisks(t, func(t *testing.T, f *fleet, _ map[raft.PeerID]*vfs.Mem) {
		for _, id := range []raft.PeerID{"a", "b", "c"} {
			f.drainFull(id)
			require.Empty(t, f.stored(id))
		}
		f.requireWhole()
	})
}

func TestDeadProcessIsDrainedBesideFullDisks(t *testing.T) {
	slow.Test(t)
	withFullDisks(t, func(t *testing.T, f *fleet, _ map[raft.PeerID]*vfs.Mem) {
		f.Kill("c")
		settle()
		settle()
		require.ErrorContains(t, f.Run(t.Context(), f.must(f.Drain(t.Context(), "a")), nil), "the group is unhealthy: c: ")
		for _, id := range []raft.PeerID{"c", "a", "b"} {
			f.drainFull(id)
		}
		f.requireWhole()
	})
}

func TestMoveOffAFullDiskGoesOnOnceThatDiskHasRoom(t *testing.T) {
	slow.Test(t)
	withFullDisks(t, func(t *testing.T, f *fleet, disks map[raft.PeerID]*vfs.Mem) {
		plan := f.must(f.Move(t.Context(), "g0", "a", "d"))
		disks["a"].SetSpace(8 << 20)
		settle()
		settle()
		f.run(plan, nil)
		require.Equal(t, "bcd", f.holders("g0"))
	})
}
