package admin_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// An operator who replaces disks in turn, paced by the probe, must not lose the quorum.
func TestWipedVoterIsReadyOnlyWithItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1)
		peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
		startEmpty := func(p raft.Peer) (*node.Node, func()) {
			link := network.Transport(p.Addr)
			n, err := node.Start(node.Options{
				ID: p.ID, Dir: t.TempDir(), Peers: peers, StateMachine: newText(), Transport: link,
				Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			stop := func() { _, _ = n.Stop(context.Background()), link.Close() }
			t.Cleanup(stop)
			return n, stop
		}
		awaitReady := func(n *node.Node) {
			require.Eventually(t, func() bool { return send(t, n, "GET /readyz", nil).Code == 200 },
				time.Minute, 20*time.Millisecond)
		}
		startEmpty(peers[0])
		_, stopSecond := startEmpty(peers[1])
		third, stopThird := startEmpty(peers[2])
		awaitReady(third)

		stopThird()
		third, _ = startEmpty(peers[2])
		awaitReady(third)
		stopSecond()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := third.Read(ctx)
		require.NoError(t, err)
	})
}
