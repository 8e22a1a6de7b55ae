package manual

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the code of docs/library/LEADERSHIP.md.

func TestWhoLeads(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, n := g.ctx, g.leader()
		// readme:begin
		leader, err := n.WaitLeader(ctx) // waits while there is none
		leads := n.Status().Role == node.Leader
		// readme:end
		require.NoError(g, err)
		require.True(g, leads)
		require.Equal(g, n.Status().ID, leader.ID)
	})
}

func watchLeader(ctx context.Context, n *node.Node, onNewLeader func(raft.Peer)) {
	// readme:begin
	var known raft.PeerID
	for e := range n.Events(ctx) {
		if leader := e.Status.Leader; leader.ID != known {
			known = leader.ID
			onNewLeader(leader) // its ID is empty during an election
		}
	}
	// readme:end
}

func TestWatchATransfer(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		ctx, cancel := context.WithCancel(g.ctx)
		n, leaders := g.nodes["n3"], make(chan raft.PeerID, 16)
		g.count("n3")
		var watcher sync.WaitGroup
		watcher.Go(func() { watchLeader(ctx, n, func(p raft.Peer) { leaders <- p.ID }) })
		defer watcher.Wait()
		defer cancel()
		require.EqualValues(g, "n1", <-leaders)

		// readme:begin
		leader, err := n.TransferLeadership(ctx, "n2") // with "", the leader chooses
		// readme:end
		require.NoError(g, err)
		require.EqualValues(g, "n2", leader)
		for <-leaders != "n2" {
		}
	})
}

func sweepEverySecond(n *node.Node, sweep []byte) {
	// readme:begin
	for {
		select {
		case <-time.After(time.Second):
		case <-n.Done():
			return
		}
		if s := n.Status(); s.Role == node.Leader {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, _ = n.Apply(ctx, sweep, node.ExpectTerm(s.Term)) // after an error, the next round makes up for it
			cancel()
		}
	}
	// readme:end
}

func TestSweepNeedsNoLeaseAndOutlastsARemoval(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		for _, n := range g.nodes {
			go sweepEverySecond(n, addOne)
		}
		sweepsInAMinute := func() int64 {
			before := g.count("n2")
			time.Sleep(time.Minute)
			return g.count("n2") - before
		}
		require.InDelta(g, 60, sweepsInAMinute(), 2)
		require.Zero(g, g.leader().Status().LeaseLeft)

		for _, change := range []node.Change{node.Remove("n1"), node.Add(peer(1))} {
			_, err := g.nodes["n2"].ChangePeers(g.ctx, change)
			require.NoError(g, err)
			require.InDelta(g, 60, sweepsInAMinute(), 2)
		}
		g.lead("n1")
		require.InDelta(g, 60, sweepsInAMinute(), 2)
	})
}

func workWhileLeading(ctx context.Context, n *node.Node, work func(context.Context, raft.Term)) error {
	// readme:begin
	for {
		err := n.WhileLeading(ctx, func(ctx context.Context, term raft.Term) error {
			work(ctx, term) // returns when ctx ends, which is before another member can lead
			return nil
		})
		if err != nil {
			return err // ctx has ended, or the member has stopped
		}
	}
	// readme:end
}

func TestWhileLeading(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		ctx, cancel := context.WithCancel(g.ctx)
		terms, ended := make(chan raft.Term, 16), make(chan error, 1)
		n := g.nodes["n1"]
		go func() {
			ended <- workWhileLeading(ctx, n, func(ctx context.Context, term raft.Term) {
				terms <- term
				<-ctx.Done()
			})
		}()
		first := <-terms
		g.lead("n2")
		g.lead("n1")
		require.Greater(g, <-terms, first)
		cancel()
		require.ErrorIs(g, <-ended, context.Canceled)
	})
}

func TestPriorities(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n3")
		ctx, n := g.ctx, g.nodes["n2"]
		// readme:begin
		_, err := n.ChangePeers(ctx, node.SetPriority("n1", 10), node.SetPriority("n3", raft.NeverLeader))
		// readme:end
		require.NoError(g, err)
		g.await(func() bool { return n.Status().Leader.ID == "n1" })
	})
}

func leaderURL(ctx context.Context, n *node.Node, command []byte) (url string) {
	// readme:begin
	_, err := n.Apply(ctx, command, node.NoForward())
	if leader, ok := raft.LeaderOf(err); ok && errors.Is(err, raft.ErrNotLeader) {
		url = n.Status().Configuration.Description(leader.ID).Labels["http"]
	}
	// readme:end
	return url
}

func TestRedirect(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		g.await(func() bool { return leaderURL(g.ctx, g.nodes["n2"], addOne) == "https://n1" })
		require.Zero(g, g.count("n1"))
	})
}
