package manual

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the code of docs/library/MEMBERSHIP.md.

func TestAddAVoter(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.start(g.options(peer(4)))
		ctx, n := g.ctx, g.nodes["n2"]
		// readme:begin
		n4 := raft.Peer{ID: "n4", Addr: "10.0.0.4:7000"}
		configuration, err := n.ChangePeers(ctx, node.Add(n4))
		// readme:end
		require.NoError(g, err)
		require.True(g, configuration.IsVoter("n4"))

		_, err = n.ChangePeers(ctx, node.Add(peer(5)))
		require.ErrorIs(g, err, raft.ErrCatchUp, "n5 does not run")
	})
}

func TestGrowFromOneMember(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		g.increment()
		g.start(g.options(peer(2)))
		g.start(g.options(peer(3)))
		ctx, n, n2, n3 := g.ctx, g.nodes["n1"], peer(2), peer(3)
		// readme:begin
		configuration, err := n.ChangePeers(ctx, node.Add(n2, n3))
		// readme:end
		require.NoError(g, err)
		require.Len(g, configuration.Voters, 3)
		require.EqualValues(g, 1, g.count("n3"))
	})
}

func TestRemoveTheLeader(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		ctx, n := g.ctx, g.nodes["n2"]
		// readme:begin
		configuration, err := n.ChangePeers(ctx, node.Remove("n1"))
		// readme:end
		require.NoError(g, err)
		require.Len(g, configuration.Voters, 2)
		g.await(func() bool { return g.nodes["n1"].Status().Removed })
		require.ErrorIs(g, write(ctx, g.nodes["n1"], addOne), raft.ErrRemoved)

		g.await(func() bool { return g.nodes["n1"].Status().Role != node.Leader })
		g.increment()
		_, err = n.ChangePeers(ctx, node.Add(peer(1)))
		require.NoError(g, err, "a removed member can be added again")
		g.await(func() bool { return !g.nodes["n1"].Status().Removed })
		require.EqualValues(g, 1, g.count("n1"))
	})
}

func TestReplaceADeadMember(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.stop(g.nodes["n3"])
		g.start(g.options(peer(4)))
		ctx, n, n4 := g.ctx, g.nodes["n2"], peer(4)
		// readme:begin
		configuration, err := n.ChangePeers(ctx, node.Add(n4), node.Remove("n3"))
		// readme:end
		require.NoError(g, err)
		require.Equal(g, []raft.Peer{peer(1), peer(2), n4}, configuration.Voters)
	})
}

func TestNewIDTakesAnOldAddress(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.increment()
		g.stop(g.nodes["n3"])
		n4 := raft.Peer{ID: "n4", Addr: peer(3).Addr}
		g.start(g.options(n4))
		_, err := g.nodes["n2"].ChangePeers(g.ctx, node.Add(n4), node.Remove("n3"))
		require.NoError(g, err)
		require.EqualValues(g, 1, g.count("n4"))
	})
}

func TestLearnerSurvivesAllVoters(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		learner := g.start(g.options(peer(2)))
		_, err := g.nodes["n1"].ChangePeers(g.ctx, node.AddLearner(peer(2)))
		require.NoError(g, err)
		g.increment()
		require.EqualValues(g, 1, g.count("n2"))
		g.stop(g.nodes["n1"])
		g.await(func() bool { return learner.Status().Leader.ID == "" })

		require.NoError(g, learner.ResetPeers(g.ctx, []raft.Peer{peer(2)}))
		g.increment()
		require.EqualValues(g, 2, g.count("n2"))
	})
}

func addAndPromote(ctx context.Context, n *node.Node, n4 raft.Peer) error {
	// readme:begin
	if _, err := n.ChangePeers(ctx, node.AddLearner(n4)); err != nil {
		return err
	}
	// Later, let n4 vote in place of n1, which stays as a learner.
	_, err := n.ChangePeers(ctx, node.Promote("n4"), node.Demote("n1"))
	// readme:end
	return err
}

func TestLearner(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.start(g.options(peer(4)))
		require.NoError(g, addAndPromote(g.ctx, g.nodes["n2"], peer(4)))
		_, err := g.nodes["n1"].Apply(g.ctx, addOne)
		require.NoError(g, err, "a learner forwards writes")
		require.EqualValues(g, 1, g.count("n1"))
		configuration := g.nodes["n1"].Status().Configuration
		require.True(g, configuration.IsVoter("n4") && configuration.IsLearner("n1"))
	})
}

func TestChangeAnAddress(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.stop(g.nodes["n3"])
		ctx, n := g.ctx, g.nodes["n2"]
		// readme:begin
		_, err := n.ChangePeers(ctx, node.SetAddr("n3", "10.0.0.9:7000"))
		// readme:end
		require.NoError(g, err)
		g.increment()
		g.start(g.options(raft.Peer{ID: "n3", Addr: "10.0.0.9:7000"}))
		require.EqualValues(g, 1, g.count("n3"))
	})
}

func TestWipedMember(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.increment()
		g.await(func() bool { return g.leader().Health().OK() })
		g.stop(g.nodes["n3"])
		options := g.options(peer(3))
		require.NoError(g, os.RemoveAll(options.Dir))
		g.start(options)
		require.EqualValues(g, 1, g.count("n3"))
	})
}

func TestIfIndex(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, n := g.ctx, g.leader()
		g.await(func() bool { return n.Health().OK() })
		seen := n.Status().Configuration // it has Voters and Learners
		_, err := n.ChangePeers(ctx, node.Remove("n3"), node.IfIndex(seen.Index))
		require.NoError(g, err)
		g.count("n1")
		_, err = g.nodes["n1"].ChangePeers(ctx, node.Remove("n2"), node.IfIndex(seen.Index))
		require.ErrorIs(g, err, raft.ErrConfigurationStale)
	})
}
