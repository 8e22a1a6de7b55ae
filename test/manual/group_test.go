package manual

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	addOne     = []byte("add one")
	errUnknown = errors.New("unknown command")
)

// counter counts the commands addOne, and refuses all others.
type counter struct{ atomic.Int64 }

func (c *counter) Apply(e raft.Entry) any {
	if string(e.Data) != string(addOne) {
		return errUnknown
	}
	return c.Add(1)
}

func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Append(nil, c.Load())), nil }
func (c *counter) Digest() (fsm.Saver, error)   { return c.Snapshot() }
func (c *counter) Value() (int64, error)        { return c.Load(), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var total int64
	_, err := fmt.Fscan(r, &total)
	c.Store(total)
	return err
}

// group is a group of counters in virtual time. Member nK has the address 10.0.0.K:7000.
type group struct {
	*testing.T
	ctx     context.Context
	network *transport.Network
	peers   []raft.Peer
	nodes   map[raft.PeerID]*node.Node
	links   map[raft.PeerID]transport.Transport
	dir     string
}

func peer(k int) raft.Peer {
	return raft.Peer{ID: raft.PeerID(fmt.Sprint("n", k)), Addr: fmt.Sprintf("10.0.0.%d:7000", k)}
}

// onGroup calls test with a new group of that many voters, once all of them serve.
func onGroup(t *testing.T, voters int, test func(*group)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		g := &group{
			T: t, ctx: ctx, network: transport.NewNetwork(1), dir: t.TempDir(),
			nodes: map[raft.PeerID]*node.Node{}, links: map[raft.PeerID]transport.Transport{},
		}
		for k := range voters {
			g.peers = append(g.peers, peer(k+1))
		}
		for _, p := range g.peers {
			options := g.options(p)
			options.Bootstrap = node.BootstrapIfEmpty
			g.start(options)
		}
		for id := range g.nodes {
			require.Zero(t, g.count(id))
		}
		test(g)
	})
}

// options returns the options of a member that has the given address, and does not bootstrap.
func (g *group) options(p raft.Peer) node.Options {
	link := g.network.Transport(p.Addr)
	g.links[p.ID] = link
	g.Cleanup(func() { link.Close() })
	return node.Options{
		ID: p.ID, Peers: g.peers, Dir: filepath.Join(g.dir, string(p.ID)), Bootstrap: node.BootstrapNever,
		StateMachine: &counter{}, Transport: link, Logger: logtest.Logger(g),
		Labels: map[string]string{"http": "https://" + string(p.ID)},
	}
}

func (g *group) start(options node.Options) *node.Node {
	n, err := node.Start(options)
	require.NoError(g, err)
	g.adopt(n)
	return n
}

// adopt stops n at the end of the test.
func (g *group) adopt(n *node.Node) {
	g.nodes[n.Status().ID] = n
	g.Cleanup(func() { require.NoError(g, n.Stop(context.Background())) })
}

// count reads the counter linearizably on one member.
func (g *group) count(id raft.PeerID) int64 {
	total, err := node.Query(g.ctx, g.nodes[id], g.nodes[id].StateMachine().(*counter).Value)
	require.NoError(g, err)
	return total
}

func (g *group) increment() node.Result {
	result, err := g.leader().Apply(g.ctx, addOne)
	require.NoError(g, err)
	return result
}

func (g *group) leader() *node.Node   { return g.inRole(node.Leader) }
func (g *group) follower() *node.Node { return g.inRole(node.Follower) }

func (g *group) inRole(role node.Role) (found *node.Node) {
	g.await(func() bool {
		for _, n := range g.nodes {
			if n.Status().Role == role {
				found = n
			}
		}
		return found != nil
	})
	return found
}

// lead makes the member the leader.
func (g *group) lead(id raft.PeerID) {
	g.await(func() bool {
		_, err := g.nodes[id].TransferLeadership(g.ctx, id)
		return err == nil
	})
}

// stop stops a member, and frees its address.
func (g *group) stop(n *node.Node) {
	require.NoError(g, n.Stop(g.ctx))
	require.NoError(g, g.links[n.Status().ID].Close())
	delete(g.nodes, n.Status().ID)
}

func (g *group) await(condition func() bool) {
	g.Helper()
	for !condition() {
		require.NoError(g, g.ctx.Err())
		time.Sleep(100 * time.Millisecond)
	}
}
