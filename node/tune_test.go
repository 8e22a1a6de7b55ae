package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestTuneTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 2, func(o *node.Options) { o.LeaseReads = true })
		lead, follower := c.leader(), c.follower()
		term := lead.Status().Term
		tune := func(timeout time.Duration, members ...*node.Node) {
			for _, n := range members {
				require.NoError(t, n.Tune(node.Tuning{ElectionTimeout: timeout}))
				require.Equal(t, node.Tuning{ElectionTimeout: timeout}, n.Tuning())
			}
			time.Sleep(5 * time.Second)
			require.Equal(t, term, lead.Status().Term)
			require.InEpsilon(t, timeout*85/100, lead.Status().LeaseLeft, 0.1)
		}
		tune(time.Minute, follower, lead)
		require.Greater(t, time.Since(follower.Status().LeaderContact), 4*time.Second)
		tune(time.Second, lead, follower)
		require.Less(t, time.Since(follower.Status().LeaderContact), time.Second/5)
	})
}

func TestTuneSnapshotPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) { o.Snapshot.Keep = 1 })
		n := c.leader()
		usual := n.Tuning()
		c.write(n, 0, 20)
		require.NoError(t, n.Tune(node.Tuning{Snapshot: node.SnapshotPolicy{Keep: 1, Entries: 10}}))
		time.Sleep(time.Second)
		require.Equal(t, n.Status().Last, n.Status().Snapshot.Last.Index, "due without another command")
		require.EqualValues(t, 1, n.Status().First)

		brief := usual
		brief.Snapshot.TrailingEntries = 1
		require.NoError(t, n.Tune(brief))
		c.write(n, 20, 40)
		meta, err := n.Snapshot(t.Context())
		require.NoError(t, err)
		require.NoError(t, n.Tune(usual))
		time.Sleep(time.Second)
		require.Equal(t, meta.Last.Index, n.Status().First, "the policy held for that snapshot")
	})
}

func TestTuneRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, nil)
		n := c.leader()
		before := n.Tuning()
		err := n.Tune(node.Tuning{HeartbeatInterval: time.Second, Snapshot: node.SnapshotPolicy{Keep: 5}})
		require.ErrorContains(t, err, "Tuning.HeartbeatInterval is 1s")
		require.ErrorContains(t, err, "Tuning.Snapshot.Keep is 5")
		require.Equal(t, before, n.Tuning())
		c.stop("n1")
		require.ErrorIs(t, n.Tune(before), raft.ErrStopped)
	})
}
