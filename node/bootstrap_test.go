package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// betweenMachines hides that a transport is in memory.
type betweenMachines struct{ transport.Transport }

// machines is a group of three that sets no option beyond the required ones. Its addresses exist only in memory.
type machines struct {
	t     *testing.T
	net   *transport.Network
	peers []raft.Peer
	dirs  []string
	lines logBuffer
}

func newMachines(t *testing.T, host string) *machines {
	m := &machines{t: t, net: transport.NewNetwork(1)}
	for i := 1; i <= 3; i++ {
		m.peers = append(m.peers, raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i)), Addr: fmt.Sprint(host, i, ":1")})
		m.dirs = append(m.dirs, t.TempDir())
	}
	return m
}

// run starts the first members, one for each mode, and stops them when f has returned. f gets the first member.
func (m *machines) run(f func(*node.Node), modes ...node.BootstrapMode) {
	var all []*node.Node
	for i, mode := range modes {
		link := m.net.Transport(m.peers[i].Addr)
		defer link.Close()
		n, err := node.Start(node.Options{
			ID: m.peers[i].ID, Dir: m.dirs[i], Peers: m.peers, Bootstrap: mode, StateMachine: &journal{},
			Transport: betweenMachines{link}, Logger: slog.New(slog.NewTextHandler(&m.lines, nil)),
		})
		require.NoError(m.t, err)
		defer n.Stop(context.Background())
		all = append(all, n)
	}
	f(all[0])
}

func (m *machines) writes(n *node.Node) {
	_, err := n.Apply(within(m.t, time.Minute), []byte("a"))
	require.NoError(m.t, err)
}

// waits returns a check that a member serves nothing, and at once gives the reason and the remedy in every place.
func (m *machines) waits(reason string) func(*node.Node) {
	return func(n *node.Node) {
		t := m.t
		_, apply := n.Apply(within(t, 100*time.Millisecond), []byte("b"))
		_, read := n.Read(within(t, 100*time.Millisecond))
		health := n.Health().Problems
		_, wait := n.WaitLeader(within(t, time.Minute))
		for _, text := range []string{fmt.Sprint(apply), fmt.Sprint(read), fmt.Sprint(health), fmt.Sprint(wait)} {
			require.Contains(t, text, reason)
			require.Contains(t, text, "BootstrapIfEmpty")
		}
		require.NotZero(t, m.lines.count(reason))
	}
}

const byDefault = node.BootstrapDefault

func TestGroupOnSeveralMachinesIsBootstrappedOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines(t, "10.0.0.")
		waits := m.waits("10.0.0.1:1 is not on loopback")
		m.run(waits, byDefault, byDefault, byDefault)
		m.run(m.writes, byDefault, node.BootstrapIfEmpty, byDefault)
		m.run(m.writes, byDefault, byDefault, byDefault)

		m.dirs[0], m.dirs[1] = t.TempDir(), t.TempDir()
		m.run(waits, byDefault, byDefault)
	})
}

func TestGroupOnLoopbackIsBootstrappedUnlessItHadALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines(t, "127.0.0.")
		m.run(func(n *node.Node) {
			m.writes(n)
			_, err := n.Read(within(t, time.Minute))
			require.NoError(t, err)
		}, byDefault, byDefault)

		for _, dir := range m.dirs {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "log")))
		}
		for range 2 {
			m.run(m.waits("its directory shows that it has had a log"), byDefault, byDefault)
		}
		m.run(m.writes, node.BootstrapIfEmpty, byDefault, byDefault)
	})
}
