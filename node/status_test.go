package node_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestAnEntryIsCommittedWhileItIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var members sync.Map
		var behind atomic.Int64
		c := newCluster(t, 3, func(o *node.Options) {
			id := o.ID
			o.StateMachine.(*journal).before = func(e raft.Entry) {
				n, _ := members.Load(id)
				if s := n.(*node.Node).Status(); s.Commit < e.Index || s.Last < e.Index {
					behind.Add(1)
				}
			}
		})
		for _, n := range append(c.others(c.leader()), c.leader()) {
			members.Store(n.Status().ID, n)
		}
		c.write(c.leader(), 0, 500)
		c.converge()
		require.Zero(t, behind.Load())
	})
}

func TestStatusShowsHowFarAFollowerIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
