package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// crampedDisk has no room for the temporary copy of a backup while it is full, although it reports free space.
type crampedDisk struct {
	vfs.FS
	isFull atomic.Bool
}

func (d *crampedDisk) Create(name string) (vfs.File, error) {
	if d.isFull.Load() && strings.Contains(name, "staged") {
		return nil, vfs.ErrNoSpace
	}
	return d.FS.Create(name)
}

// This follows the row of docs/CLUSTER_RUNBOOK.md for a majority of replicas that lack room for a backup.
func TestRunbookForReplicasWithoutRoomForABackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		disk := &crampedDisk{FS: vfs.OS()}
		small := []raft.PeerID{"n2", "n3"}
		w := newWard(t, 3, 1, func(h *node.HostOptions, _ *Options) {
			if slices.Contains(small, h.ID) {
				t.Cleanup(vfs.Mount(h.Dir, disk))
			}
		})
		g := w.replica("g0").Status().Group
		restore := func(limit time.Duration) error {
			return w.member("n1", g).Restore(w.within(limit), node.Act(bytes.NewReader(w.backupOfSeven(g))))
		}
		w.write()
		disk.isFull.Store(true)
		require.Error(t, restore(10*time.Second))
		w.awaitObstacle("voters have failed, and so is left alone")
		require.Regexp(t, `stage entry \d+ of a backup`, fmt.Sprint(w.verdictAt("n1").Problems))

		disk.isFull.Store(false)
		for _, id := range small {
			w.stop(id)
			w.start(id)
		}

		w.awaitUnready()
		w.write()
		require.NoError(t, restore(time.Minute))
		w.requireSum("g0", 7)
	})
}
