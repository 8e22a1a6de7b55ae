package manual

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

// This file has the code of docs/library/OPTIONS.md.

func TestUsualOptions(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		peers, machine, dir := g.peers, &counter{}, g.TempDir()
		g.stop(g.leader())
		transport, logger := g.options(peer(1)).Transport, slog.New(slog.DiscardHandler)
		// readme:begin
		options := node.Options{
			ID:           "n1",
			Dir:          dir,
			StateMachine: machine,
			Transport:    transport,

			Cluster: "orders", // give the transport the same name, with WithCluster
			Peers:   peers,    // the first voters, the same on all members
			Labels:  map[string]string{"http": "https://10.0.0.1:8080"},
			Logger:  logger,
		}
		// readme:end
		g.start(options)
		require.EqualValues(g, 1, g.increment().Value)
	})
}

func TestTimeouts(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		g.stop(g.leader())
		options := g.options(peer(1))
		// readme:begin
		options.ElectionTimeout = 3 * time.Second  // for round trips of up to 600 ms
		options.SuspicionTimeout = 3 * time.Second // keep a leader that pauses for less than this
		// readme:end
		g.start(options)
		require.EqualValues(g, 1, g.increment().Value)
	})
}

func TestLeaseRead(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		for _, p := range g.peers {
			g.stop(g.nodes[p.ID])
			options := g.options(p)
			options.LeaseReads = true
			g.start(options)
		}
		g.increment()
		ctx, n := g.ctx, g.leader()
		machine := n.StateMachine().(*counter)
		g.await(func() bool { return n.Status().LeaseLeft > 0 })
		value, err := node.Query(ctx, n, machine.Value, node.Mode(node.Lease))
		require.NoError(g, err)
		require.EqualValues(g, 1, value)
		require.Zero(g, n.Status().LeaseMisses)
	})
}
