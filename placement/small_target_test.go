package placement_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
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

// loseVoter starts the group g0 on a, b and c, gives it a state of 6 MiB, and kills c.
func (f *fleet) loseVoter() {
	f.boot("a", "b", "c")
	f.found(1, "a", "b", "c")
	for range 24 {
		command := strings.Repeat("x", 256<<10)
		require.NoError(f.t, f.Apply("g0", command))
		f.written["g0"] = append(f.written["g0"], command)
	}
	f.Kill("c")
	settle()
	settle()
}

// bootSmall starts an empty process whose disk has room for a log, but not for the snapshot of g0.
func (f *fleet) bootSmall(id raft.PeerID) *vfs.Mem {
	disk := vfs.NewMem(rand.New(rand.NewPCG(1, 0)))
	disk.SetCapacity(8 << 20)
	f.t.Cleanup(vfs.Mount(f.Dir(id), disk))
	f.boot(id)
	settle()
	disk.SetSpace(3 << 20)
	return disk
}

// withSmallTarget runs a test with the group g0 on a, b and the dead process c. The empty process d has a small disk.
func withSmallTarget(t *testing.T, test func(*testing.T, *fleet, *vfs.Mem)) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.loseVoter()
		test(t, f, f.bootSmall("d"))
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
	withSmallTarget(t, func(t *testing.T, f *fleet, disk *vfs.Mem) {
		var phase atomic.Value
		ended := make(chan error, 1)
		plan := f.must(f.Drain(t.Context(), "c"))
		go func() { ended <- f.Run(t.Context(), plan, func(p placement.Progress) { phase.Store(p.Phase) }) }()

		time.Sleep(100 * time.Second)
		require.Empty(t, ended)
		require.Contains(t, phase.Load(), "d can't catch up")
		require.Contains(t, phase.Load(), raft.ErrDiskFull.Error())
		require.Regexp(t, "fails to store the snapshot.*"+raft.ErrDiskFull.Error(), fmt.Sprint(f.Process("d").Health().Warnings))

		disk.SetSpace(64 << 20)
		require.NoError(t, <-ended)
		require.Equal(t, "abd", f.holders("g0"))
		require.NotContains(t, fmt.Sprint(f.Process("d").Health().Warnings), "fails to store")
	})
}

// Each of three empty processes is healthy, too small, or refuses replicas. The drain of a dead process must end on a healthy one
// if there is any. Otherwise it must wait for a small one, and end once the disks are enlarged.
func TestDrainWithTargetsUnderFaults(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withEmptyFleet(t, func(t *testing.T, f *fleet) {
				f.loseVoter()
				r := rand.New(rand.NewPCG(seed, 1))
				disks := []*vfs.Mem{f.bootSmall("d")}
				var healthy, refusing []raft.PeerID
				for _, id := range []raft.PeerID{"e", "f"} {
					switch r.IntN(3) {
					case 0:
						disks = append(disks, f.bootSmall(id))
					case 1:
						healthy = append(healthy, id)
					default:
						refusing = append(refusing, id)
					}
				}
				f.boot(slices.Concat(healthy, refusing)...)
				f.refuseOn(refusing...)
				t.Logf("healthy: %v, refusing: %v; replay: go test ./placement -run '%s$'", healthy, refusing, t.Name())

				ended := make(chan error, 1)
				plan := f.must(f.Drain(t.Context(), "c"))
				go func() { ended <- f.Run(t.Context(), plan, nil) }()
				time.Sleep(100 * time.Second)
				require.Equal(t, len(healthy) > 0, len(ended) > 0, "whether the drain has ended")
				for _, disk := range disks {
					disk.SetSpace(64 << 20)
				}
				require.NoError(t, <-ended)
				require.Len(t, f.holders("g0"), 3)
			})
		})
	}
}
