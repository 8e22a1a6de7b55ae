package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// newMemoryCluster is like newCluster, but keeps logs and snapshots in memory, because real syncs are slow
// on some systems. Use it unless the test restarts a member, or is about the disk.
func newMemoryCluster(t *testing.T, size int, change func(*node.Options)) *cluster {
	t.Helper()
	logs := map[raft.PeerID]*logmanager.Segments{}
	t.Cleanup(func() {
		for _, log := range logs {
			require.NoError(t, log.Close())
		}
	})
	return newCluster(t, size, func(o *node.Options) {
		if change != nil {
			change(o)
		}
		require.Nil(t, logs[o.ID], "a test that restarts a member needs newCluster")
		require.True(t, o.Store == nil && o.Snapshots == nil, "a test with its own stores needs newCluster")
		log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: o.ID, Logger: o.Logger})
		require.NoError(t, err)
		o.Store, logs[o.ID] = log, log
		o.Snapshots, err = snapshot.OpenMemory(snapshot.Options{
			Cluster: o.Cluster, Group: "default", Peer: o.ID, Keep: o.Snapshot.Keep, Logger: o.Logger,
		})
		require.NoError(t, err)
	})
}
