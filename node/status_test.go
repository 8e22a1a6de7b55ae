package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestStatusShowsHowFarAFollowerIsBehind(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			o.Replication.WindowMessages, o.Replication.BatchBytes = 1, raft.FrameHead
		})
		c.delayMessages()
		lead, id := c.leader(), c.follower().Status().ID
		c.stop(id)
		c.write(lead, 0, 50)
		started, want := time.Now(), lead.Status()
		n := c.start(id)
		require.Zero(t, n.Status().LeaderContact)
		c.eventually(func() bool { return n.Status().LeaderCommit == want.Commit })
		s := n.Status()
		require.Less(t, s.Last, s.LeaderCommit)
		require.WithinRange(t, s.LeaderContact, started, time.Now())
		require.Equal(t, want.Term, want.LastTerm)
		require.Equal(t, want.Commit, want.LeaderCommit)
	})
}
