package node_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file tests what programs meet whose members join one by one.

func TestMemberMayAskToBeAddedAtEachStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		n := c.nodes["n1"]
		priority := func(ch node.Change) int {
			configuration := c.changed(n, ch)
			p, _ := configuration.Peer("n2")
			return p.Priority
		}
		require.Equal(t, raft.NeverLeader, priority(node.SetPriority("n2", raft.NeverLeader)))
		require.Equal(t, raft.NeverLeader, priority(node.Add(peer(2))))

		c.changed(n, node.Remove("n2"))
		require.Zero(t, priority(node.Add(peer(2))), "a removed member has no priority to keep")
	})
}

func TestAdminCallsSayWhyThereIsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		c.leader()
		says := func(n *node.Node, why string) {
			_, change := n.ChangePeers(within(t, time.Second), node.Add(peer(4)))
			_, transfer := n.TransferLeadership(within(t, time.Second), "")
			for _, err := range []error{change, transfer} {
				refused(t, err, raft.ErrNoLeader, raft.NotAppended)
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorContains(t, err, why)
			}
		}
		c.join(4)
		says(c.nodes["n4"], "if this member is new, add it to its group")

		c.stop("n2")
		c.stop("n3")
		time.Sleep(time.Second)
		says(c.nodes["n1"], "1 of 3 voters are up, a leader needs 2")
	})
}

func TestRefusedChangeIsNotLoggedAsAnotherOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		c := newMemoryCluster(t, 3, func(o *node.Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		c.leader()
		ctx, first := within(t, time.Minute), make(chan error)
		go func() {
			_, err := c.nodes["n2"].ChangePeers(ctx, node.Add(peer(4))) // n4 does not run
			first <- err
		}()
		c.eventually(func() bool { return log.count("by=n2") > 0 })

		_, err := c.nodes["n3"].ChangePeers(ctx, node.Remove("n1"))
		require.ErrorIs(t, err, raft.ErrChangeInProgress)
		require.ErrorIs(t, <-first, raft.ErrCatchUp)
		require.Zero(t, log.count("by=n3"))
	})
}

func TestCanceledChangeOnAFollowerDoesNotDenyTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		follower := c.follower()
		for _, after := range []time.Duration{electionTimeout / 2, 3 * electionTimeout / 2} {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(after, cancel)
			_, err := follower.ChangePeers(ctx, node.Add(peer(4))) // n4 does not run
			refused(t, err, context.Canceled, raft.Unknown)
			require.NotErrorIs(t, err, raft.ErrNoLeader)
		}
	})
}

// Programs retry on raft.ErrNoLeader, which also stands for a leader that does not reply.
func TestTimeoutWithoutTheLeadersReplyIsErrNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)

		_, err := c.follower().ChangePeers(within(t, electionTimeout/2), node.Add(peer(4))) // n4 does not run

		refused(t, err, raft.ErrNoLeader, raft.Unknown)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "has not answered yet")
		require.NotContains(t, err.Error(), raft.ErrNoLeader.Error())
	})
}

func TestOnlyVotersMayChangeTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		c.changed(c.leader(), node.AddLearner(c.join(4)...))
		learner := c.nodes["n4"]
		_, err := learner.ChangePeers(within(t, time.Minute), node.Promote("n4"))
		refused(t, err, raft.ErrNotAllowed, raft.NotAppended)
		_, err = learner.TransferLeadership(within(t, time.Minute), "")
		refused(t, err, raft.ErrNotAllowed, raft.NotAppended)

		follower := c.nodes["n1"]
		if follower == c.leader() {
			follower = c.nodes["n2"]
		}
		require.Len(t, c.changed(follower, node.Remove(follower.Status().ID)).Voters, 2)
	})
}
