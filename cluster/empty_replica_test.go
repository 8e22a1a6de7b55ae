package cluster

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// snapshotAll takes a snapshot of every replica, and of every member of the directory group.
func (w *ward) snapshotAll() {
	time.Sleep(time.Second)
	for _, c := range w.up {
		for _, n := range append(slices.Collect(c.host.Groups()), c.pilot.Node()) {
			_, err := n.Snapshot(w.minute())
			require.NoError(w.t, err)
		}
	}
}

func TestNewReplicasWorkAfterACommandWasDropped(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	next := typed.New[tally]()
	sum := typed.Query(next, "sum", func(s *tally, _ struct{}) (int, error) { return s.Sum, nil })
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 2)
		w.write()
		w.snapshotAll()
		w.app = next
		for _, id := range w.ids() {
			w.stop(id)
			w.start(id)
			w.awaitOrder(w.ids()...)
		}

		w.kill("n3")
		w.wipe("n3")
		w.start("n3")
		w.awaitOrder(w.ids()...)
		w.start("n4")
		w.awaitOrder(w.ids()...)

		for _, id := range []raft.PeerID{"n3", "n4"} {
			replicas := slices.Collect(w.up[id].host.Groups())
			require.NotEmpty(t, replicas, id)
			for _, n := range replicas {
				got, err := sum.Do(w.minute(), n, struct{}{})
				require.NoError(t, err)
				require.Equal(t, 1, got)
			}
			require.EqualValues(t, 1, w.up[id].pilot.Node().Status().First, "the directory group is not typed")
		}
	})
}

func TestSmallGroupMovesToMemoryAfterACommandWasDropped(t *testing.T) {
	slow.Test(t)
	next := typed.New[tally]()
	sum := typed.Query(next, "sum", func(s *tally, _ struct{}) (int, error) { return s.Sum, nil })
	synctest.Test(t, func(t *testing.T) {
		var disk folderDisk
		inMemory := map[raft.PeerID]bool{}
		w := newWard(t, 3, 1, func(h *node.HostOptions, o *Options) {
			if !inMemory[h.ID] {
				disk.addTo(o)
			}
		})
		g := w.replica("g0").Status().Group
		w.write()
		w.snapshotAll()
		w.app = next

		for _, id := range w.ids() {
			inMemory[id] = true
			w.stop(id)
			n, _ := w.start(id).host.Group(g)
			got, err := sum.Do(w.minute(), n, struct{}{})
			require.NoError(t, err)
			require.Equal(t, 1, got)
			w.eventually("the state on disk is deleted", func() bool {
				_, err := os.Stat(datadir.Dir{Path: datadir.GroupPath(w.dirs[id], g)}.StatePath())
				return err != nil
			})
		}
	})
}

func TestWayBackOfASmallGroupThatHasMoved(t *testing.T) {
	slow.Test(t)
	for _, writesAfterBackup := range []bool{false, true} {
		bubble.Run(t, fmt.Sprint("writes after the backup: ", writesAfterBackup), func(t *testing.T) {
			w := newWard(t, 3, 1, func(h *node.HostOptions, o *Options) {
				t.Cleanup(vfs.Mount(h.Dir, roomyDisk{vfs.OS()}))
				o.Configure = func(_ string, o *node.Options) { o.ArchiveAge = 24 * time.Hour }
			})
			g, old := w.replica("g0").Status().Group, w.ids()
			w.write()
			w.snapshotAll()
			w.reportBackup()
			var needed, lost []string
			if writesAfterBackup {
				w.writeAndCompact(g)
			}
			// The snapshot of a state on disk is taken for the move, and so follows the backup.
			if writesAfterBackup || *onDisk {
				needed, lost = []string{"n1:archive-needed", "n2:archive-needed", "n3:archive-needed"}, []string{":no-way-back"}
			}
			time.Sleep(time.Minute)

			for _, id := range []raft.PeerID{"n4", "n5", "n6"} {
				w.start(id)
			}
			for _, id := range old {
				w.drain(id, g)
			}
			w.writeAndCompact(g)

			require.Greater(t, w.replica("g0").Status().First, raft.Index(1))
			require.Equal(t, needed, w.wayBackWarnings())
			w.eventually("the drained processes have no vote", func() bool {
				return !slices.ContainsFunc(old, w.leader().pilot.Node().Status().Configuration.IsVoter)
			})
			w.stop(old...)
			require.Len(t, w.storedAmounts("n1", g), w.writes-3)
			require.Equal(t, lost, w.wayBackWarnings())
		})
	}
}
