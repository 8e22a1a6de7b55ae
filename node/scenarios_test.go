package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// These are everyday situations that docs/internals/SOFA_JRAFT.md lists, and that no test of a single feature covers.

// awaitAllVotes returns the leader once the group can lose any one member.
func (c *cluster) awaitAllVotes() *node.Node {
	c.t.Helper()
	c.eventually(func() bool { return len(c.leader().Status().NoVote) == 0 })
	c.converge()
	return c.leader()
}

func TestIdleGroupKeepsItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, calm)
		before := c.awaitAllVotes().Status()
		time.Sleep(20 * time.Second)
		for _, n := range c.nodes {
			require.Equal(t, before.Term, n.Status().Term)
			require.Equal(t, before.ID, n.Status().Leader.ID)
		}
	})
}

func TestReadBehindAFailingCommandNeverSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		applying := make(chan struct{})
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			calm(o)
			o.StateMachine = &journal{before: func(raft.Entry) {
				close(applying)
				time.Sleep(electionTimeout)
				panic("half applied")
			}}
		})
		n := c.leader()
		n.Submit(number(1), func(node.Result, error) {})
		<-applying
		_, err := n.Read(within(t, electionTimeout/10))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.True(t, raft.IsTimeout(err))
		_, err = n.Read(t.Context())
		require.ErrorIs(t, err, raft.ErrFailed)
		c.failed(n, "half applied")
	})
}

func TestLeaderWithoutFollowersStepsDownUntilTheyReturn(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, calm)
		lead := c.awaitAllVotes()
		c.write(lead, 0, 5)
		before := lead.Status()
		var stopped []raft.PeerID
		for id := range c.nodes {
			if id != before.ID {
				c.stop(id)
				stopped = append(stopped, id)
			}
		}
		time.Sleep(5 * time.Second)
		require.NotEqual(t, node.Leader, lead.Status().Role)
		require.Equal(t, before.Term, lead.Status().Term)
		for _, id := range stopped {
			c.start(id)
		}
		c.write(c.leader(), 5, 10)
		require.Len(t, c.converge(), 10)
	})
}

func TestStoppedMemberCatchesUp(t *testing.T) {
	slow.Test(t)
	for name, test := range map[string]struct {
		pick      func(*cluster) *node.Node
		losesDisk bool
	}{
		"follower":                {(*cluster).follower, false},
		"leader":                  {(*cluster).leader, false},
		"leader without its disk": {(*cluster).leader, true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 3, calm)
			c.write(c.awaitAllVotes(), 0, 5)
			id := test.pick(c).Status().ID
			c.stop(id)
			c.write(c.leader(), 5, 10)
			if test.losesDisk {
				c.dirs[id] = t.TempDir()
			}
			c.start(id)
			require.Len(t, c.converge(), 10)
		})
	}
}

func TestFailedFollowerRestartsInALaterTerm(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var faulty raft.PeerID
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			if o.ID == faulty {
				o.StateMachine = &journal{before: func(raft.Entry) { panic("local fault") }}
			}
		})
		lead, id := c.awaitAllVotes(), c.follower().Status().ID
		c.stop(id)
		faulty = id
		n := c.start(id)
		c.write(lead, 0, 5)
		c.failed(n, "local fault")
		_, err := lead.TransferLeadership(t.Context(), c.follower().Status().ID)
		require.NoError(t, err)
		c.write(c.leader(), 5, 10)
		faulty = ""
		c.start(id)
		require.Len(t, c.converge(), 10)
	})
}

func TestEventsFollowEachNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, calm)
		first, observer := c.awaitAllVotes().Status().ID, c.follower().Status().ID
		var second raft.PeerID
		for id := range c.nodes {
			if id != first && id != observer {
				second = id
			}
		}
		var leaders, lost []raft.PeerID
		done := make(chan struct{})
		events := c.nodes[observer].Events(within(t, 6*time.Second))
		go func() {
			defer close(done)
			for e := range events {
				if e.Kind == node.EventLeadership && e.Status.Leader.ID != "" {
					leaders = append(leaders, e.Status.Leader.ID)
				}
				if e.Kind == node.EventPeerLost {
					lost = append(lost, e.Peer)
				}
			}
		}()
		want := []raft.PeerID{second, first, observer}
		for _, id := range want {
			time.Sleep(time.Second)
			_, err := c.leader().TransferLeadership(t.Context(), id)
			require.NoError(t, err)
		}
		c.stop(first)
		<-done
		require.Equal(t, want, leaders)
		require.Equal(t, []raft.PeerID{first}, lost, "the new leader watches its peers")
	})
}
