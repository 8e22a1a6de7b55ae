package node_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestStoresInMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "table")
		require.NoError(t, os.WriteFile(file, []byte("rows"), 0o600))
		logs, snapshots := map[raft.PeerID]logmanager.Store{}, map[raft.PeerID]snapshot.Store{}
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			var err error
			logs[id], err = logmanager.OpenMemory(logmanager.SegmentOptions{Cluster: "test", Peer: id})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, logs[id].Close()) })
			snapshots[id], err = snapshot.OpenMemory(
				snapshot.Options{Cluster: "test", Group: "default", Peer: id, Keep: 1})
			require.NoError(t, err)
		}
		c := newCluster(t, 3, func(o *node.Options) {
			o.Dir, o.Store, o.Snapshots = "", logs[o.ID], snapshots[o.ID]
			o.Snapshot = node.SnapshotPolicy{Keep: 1, TrailingEntries: -1}
			o.StateMachine = &journal{
				saving: func(_ context.Context, w fsm.SnapshotWriter) error { return w.AddFile("t", file) },
			}
		})
		behind := c.follower().Status().ID
		c.stop(behind)
		c.write(c.leader(), 0, 10)
		_, err := c.leader().Snapshot(t.Context())
		require.NoError(t, err)
		time.Sleep(time.Second)
		c.start(behind)
		require.Len(t, c.converge(), 10)
		require.EqualValues(t, 1, c.machine[behind].restores.Load())
	})
}
