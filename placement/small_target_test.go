package placement_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// withSmallTarget runs a test with the group g0 on a, b and the dead process c. The disk of the empty process d has room for a
// log, but not for the group's snapshot.
func withSmallTarget(t *testing.T, test func(*testing.T, *fleet, *vfs.Mem)) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		disk := vfs.NewMem(rand.New(rand.NewPCG(1, 0)))
		disk.SetCapacity(8 << 20)
		t.Cleanup(vfs.Mount(f.Dir("d"), disk))
		f.boot("a", "b", "c", "d")
		f.found(1, "a", "b", "c")
		for range 24 {
			command := strings.Repeat("x", 256<<10)
			require.NoError(t, f.Apply("g0", command))
			f.written["g0"] = append(f.written["g0"], command)
		}
		f.Kill("c")
		settle()
		settle()
		disk.SetSpace(3 << 20)
		test(t, f, disk)
	})
}

func TestMovePassesOverATargetOnWhichTheSnapshotDoesNotFit(t *testing.T) {
	slow.Test(t)
	withSmallTarget(t, func(t *testing.T, f *fleet, _ *vfs.Mem) {
		f.boot("e")
		plan := f.must(f.Drain(t.Context(), "c"))
		require.Equal(t, raft.PeerID("d"), plan.Steps[1].To)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		require.NoError(t, f.Run(ctx, plan, nil))
		require.Equal(t, "abe", f.holders("g0"))
	})
}

func TestMoveWaitsUntilTheDiskOfItsOnlyTargetIsEnlarged(t *testing.T) {
	slow.Test(t)
	for name, others := range map[string][]raft.PeerID{"there is no other process": nil, "the other process refuses": {"e"}} {
		t.Run(name, func(t *testing.T) {
			withSmallTarget(t, func(t *testing.T, f *fleet, disk *vfs.Mem) {
				f.boot(others...)
				f.refuseOn(others...)
				var phase atomic.Value
				ended := make(chan error, 1)
				plan := f.must(f.Drain(t.Context(), "c"))
				go func() { ended <- f.Run(t.Context(), plan, func(p placement.Progress) { phase.Store(p.Phase) }) }()

				time.Sleep(100 * time.Second)
				require.Empty(t, ended)
				require.Contains(t, phase.Load(), "d can't catch up")
				require.Contains(t, phase.Load(), raft.ErrDiskFull.Error())

				disk.SetSpace(64 << 20)
				require.NoError(t, <-ended)
				require.Equal(t, "abd", f.holders("g0"))
			})
		})
	}
}
