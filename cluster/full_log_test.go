package cluster

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// fillingDisk creates no files while it is full. Its process can use only the space that the log has allocated.
type fillingDisk struct {
	vfs.FS
	isFull atomic.Bool
}

func (d *fillingDisk) Create(name string) (vfs.File, error) {
	if d.isFull.Load() {
		return nil, vfs.ErrNoSpace
	}
	return d.FS.Create(name)
}

func (d *fillingDisk) Free(string) (int64, error) {
	if d.isFull.Load() {
		return 0, nil
	}
	return ampleRoom, nil
}

func withoutZones(_ *node.HostOptions, o *Options) { o.Zone = "" }

func TestFullProcessesGetNoReplicas(t *testing.T) {
	slow.Test(t)
	app := typed.New[tally]()
	pad := typed.Command(app, "pad", func(*tally, raft.Entry, []byte) (int, error) { return 0, nil })
	synctest.Test(t, func(t *testing.T) {
		disk, full := &fillingDisk{FS: vfs.OS()}, []raft.PeerID{"n2", "n4"}
		w := newWard(t, 5, 0, withoutZones, func(h *node.HostOptions, _ *Options) {
			if slices.Contains(full, h.ID) {
				t.Cleanup(vfs.Mount(h.Dir, disk))
			}
		})
		ids := w.ids()
		w.stop(ids...)
		w.app, w.groups = app, 5
		for _, id := range ids {
			w.start(id)
		}
		c := w.up["n1"]
		for i := range w.groups {
			require.NoError(t, c.Create(w.minute(), fmt.Sprint("g", i)))
		}
		w.awaitOrder(ids...)
		fullVoters := func(name string) int {
			g := c.dir.group(name)
			return len(slices.DeleteFunc(slices.Clone(full), func(id raft.PeerID) bool { return !g.Lists(id) }))
		}
		var repairable []string
		for i := range w.groups {
			if name := fmt.Sprint("g", i); fullVoters(name) == 1 {
				repairable = append(repairable, name)
			}
		}
		require.NotEmpty(t, repairable)

		// A leader resends refused entries until its next heartbeat. Without a delay, virtual time would stand still meanwhile.
		w.slowDown()
		disk.isFull.Store(true)
		hasFullReplica := func(name string) bool {
			return slices.ContainsFunc(full, func(id raft.PeerID) bool {
				n, runs := w.up[id].host.Group(c.dir.group(name).ID)
				return runs && n.Status().DiskFull
			})
		}
		for _, name := range repairable {
			w.eventually("a replica of "+name+" is full", func() bool {
				// A leader on a full disk may refuse the command.
				_, _ = pad.Do(w.minute(), c.Group(name), make([]byte, 128<<10))
				return hasFullReplica(name)
			})
		}

		// This is too short for a move to a full process to time out. A replica may stay where the others have made room.
		time.Sleep(2 * deadAfter)
		for _, name := range repairable {
			require.False(t, hasFullReplica(name), "%s is on %v", name, c.dir.group(name).Replicas)
		}
		w.requireStill(deadAfter)
		require.NoError(t, c.Create(w.minute(), "new"))
		require.Zero(t, fullVoters("new"))

		w.setState("n5", notice.Drained)
		time.Sleep(deadAfter)
		require.True(t, w.status().Skipped > 0 && len(w.status().Moves) == 0, "the drain waits: %+v", w.status())
		require.Zero(t, fullVoters("new"))
		w.setState("n5", notice.Active)

		disk.isFull.Store(false)
		w.groups++
		w.awaitOrder(ids...)
	})
}

func TestFailedReplicaIsReplacedPastATargetBehindACutLink(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var f faults
		w := newWard(t, 5, 1, f.adjust, withoutZones)
		s := w.replica("g0").Status()
		holders := w.holders(s.Group)
		free := w.others(holders...)
		victim := w.others(s.Leader.ID, free[0], free[1])[0]
		// Both free processes are empty, so every plan picks the first one.
		for _, id := range holders {
			w.cut(id, free[0], transport.Link{Cut: true})
		}

		f.fail(w, "g0", victim)

		w.eventually("the failed voter is replaced", func() bool { return w.votes(free[1]) == 1 })
	})
}

// The member has applied its whole log, and has nothing to do. If it led when its disk filled up, it does not even know that it lags.
func TestWatchOnAFullMemberEnds(t *testing.T) {
	slow.Test(t)
	t.Run("follower", func(t *testing.T) { watchOnAFullMember(t, false) })
	t.Run("former leader", func(t *testing.T) { watchOnAFullMember(t, true) })
}

func watchOnAFullMember(t *testing.T, leads bool) {
	app := typed.New[tally]()
	pad := typed.Command(app, "pad", func(*tally, raft.Entry, []byte) (int, error) { return 0, nil })
	nothing := typed.Query(app, "nothing", func(*tally, struct{}) (int, error) { return 0, nil })
	synctest.Test(t, func(t *testing.T) {
		disks := map[raft.PeerID]*fillingDisk{}
		w := newWard(t, 3, 0, withoutZones, func(h *node.HostOptions, _ *Options) {
			disks[h.ID] = &fillingDisk{FS: vfs.OS()}
			t.Cleanup(vfs.Mount(h.Dir, disks[h.ID]))
		})
		ids := w.ids()
		w.stop(ids...)
		w.app, w.groups = app, 1
		for _, id := range ids {
			w.start(id)
		}
		require.NoError(t, w.up["n1"].Create(w.minute(), "g0"))
		w.awaitOrder(ids...)
		s := w.replica("g0").Status()
		id := w.others(s.Leader.ID)[0]
		full, _ := w.up[id].host.Group(s.Group)
		watched := make(chan error, 1)
		go func() {
			for _, err := range nothing.Watch(t.Context(), full, struct{}{}) {
				if err != nil {
					watched <- err
				}
			}
		}()

		w.slowDown()
		other, _ := w.up[s.Leader.ID].host.Group(s.Group)
		if leads {
			_, err := other.TransferLeadership(w.minute(), id)
			require.NoError(t, err)
		}
		disks[id].isFull.Store(true)
		w.eventually("the member lags", func() bool {
			_, err := pad.Do(w.minute(), w.up[s.Leader.ID].Group("g0"), make([]byte, 128<<10))
			require.NoError(t, err)
			time.Sleep(time.Second)
			return other.Status().Commit > full.Status().Last
		})
		time.Sleep(11 * time.Second)
		require.Len(t, watched, 1, "%v", full.Status())
		require.ErrorIs(t, <-watched, raft.ErrNoLeader)
	})
}
