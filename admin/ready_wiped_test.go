package admin_test

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// wipedGroup is a group of three whose members restart on other directories.
type wipedGroup struct {
	*testing.T
	network *transport.Network
	peers   []raft.Peer
	nodes   [3]*node.Node
	dirs    [3]string
	stop    [3]func()
}

func (g *wipedGroup) start(i int, dir string) {
	link := g.network.Transport(g.peers[i].Addr)
	n, err := node.Start(node.Options{
		ID: g.peers[i].ID, Dir: dir, Peers: g.peers, StateMachine: newText(), Transport: link,
		Snapshot: node.SnapshotPolicy{TrailingEntries: 1}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(g, err)
	g.nodes[i], g.dirs[i], g.stop[i] = n, dir, func() { _, _ = n.Stop(context.Background()), link.Close() }
	g.Cleanup(g.stop[i])
}

// restartThird returns as soon as the probe succeeds.
func (g *wipedGroup) restartThird(dir string) {
	g.stop[2]()
	g.start(2, dir)
	require.Eventually(g, func() bool { return send(g.T, g.nodes[2], "GET /readyz", nil).Code == 200 }, time.Minute, 5*time.Millisecond)
}

func (g *wipedGroup) change(c node.Change) {
	_, err := g.nodes[0].ChangePeers(g.Context(), c)
	require.NoError(g, err)
	g.write()
}

// write returns when all members have applied a command.
func (g *wipedGroup) write() {
	_, err := g.nodes[0].Apply(g.Context(), []byte("x"))
	require.NoError(g, err)
	time.Sleep(5 * time.Second)
}

// An operator who replaces disks in turn, paced by the probe, must not lose the quorum.
func TestWipedVoterIsReadyOnlyWithItsVote(t *testing.T) {
	for name, nextDir := range map[string]func(*wipedGroup) string{
		"it gets the log": func(g *wipedGroup) string { return g.TempDir() },
		"it gets a snapshot in which it is a learner": func(g *wipedGroup) string {
			g.change(node.Demote("n3"))
			for _, n := range g.nodes {
				_, err := n.Snapshot(g.Context())
				require.NoError(g, err)
			}
			g.change(node.Promote("n3"))
			return g.TempDir()
		},
		"it has an older copy of its directory": func(g *wipedGroup) string {
			older := g.TempDir()
			g.stop[2]()
			require.NoError(g, os.CopyFS(older, os.DirFS(g.dirs[2])))
			g.restartThird(g.dirs[2])
			g.write()
			return older
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &wipedGroup{T: t, network: transport.NewNetwork(1),
					peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}}
				for i := range g.peers {
					g.start(i, t.TempDir())
				}
				g.write()

				g.restartThird(nextDir(g))
				g.stop[1]()

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := g.nodes[2].Read(ctx)
				require.NoError(t, err)
			})
		})
	}
}
