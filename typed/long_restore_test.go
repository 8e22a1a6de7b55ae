package typed_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const (
	crates = 40
	// crateTime is how long one crate takes to decode. So a backup takes 20 election timeouts.
	crateTime = 500 * time.Millisecond
)

// crate is a large value that is slow to decode. It begins with the name of its test.
type crate string

// wharfGroups maps the name of a test to its *wharfGroup.
var wharfGroups sync.Map

func (c crate) MarshalBinary() ([]byte, error) { return []byte(c), nil }

func (c *crate) UnmarshalBinary(b []byte) error {
	*c = crate(b)
	test, _, _ := bytes.Cut(b, []byte(" "))
	if g, ok := wharfGroups.Load(string(test)); ok {
		return g.(*wharfGroup).decode()
	}
	return nil
}

type wharf struct {
	Crates typed.Map[int, crate]
	Visits int
}

var (
	wharfApp  = typed.New[wharf](typed.Atomic())
	fillWharf = typed.Command(wharfApp, "fill", func(d *wharf, _ raft.Entry, test string) (none, error) {
		for i := range crates {
			d.Crates.Set(i, crate(test+strings.Repeat(" ", 32<<10)))
		}
		return none{}, nil
	})
	clearWharf = typed.Command(wharfApp, "clear", func(d *wharf, _ raft.Entry, _ none) (none, error) {
		for i := range crates {
			d.Crates.Delete(i)
		}
		return none{}, nil
	})
	visitWharf = typed.Command(wharfApp, "visit", func(d *wharf, _ raft.Entry, _ none) (int, error) {
		d.Visits++
		return d.Visits, nil
	})
	countCrates = typed.Query(wharfApp, "count", func(d *wharf, _ none) (int, error) { return d.Crates.Len(), nil })
)

// wharfGroup is a group of three members with an empty wharf, and a backup of a full one. It does without package
// rafttest, which wraps the state machines.
type wharfGroup struct {
	t       *testing.T
	options map[raft.PeerID]node.Options
	machine func() fsm.StateMachine
	nodes   map[raft.PeerID]*node.Node
	backup  []byte
	// decoded counts the crates that the members have begun to decode.
	decoded atomic.Int64
}

func newWharfGroup(t *testing.T, machine func() fsm.StateMachine) *wharfGroup {
	g := &wharfGroup{t: t, machine: machine, options: map[raft.PeerID]node.Options{}, nodes: map[raft.PeerID]*node.Node{}}
	network, peers := transport.NewNetwork(1), []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	for _, p := range peers {
		g.options[p.ID] = node.Options{ID: p.ID, Dir: t.TempDir(), Peers: peers, Transport: network.Transport(p.Addr),
			Logger: slog.New(slog.DiscardHandler)}
		g.start(p.ID)
	}
	t.Cleanup(func() {
		for id := range g.nodes {
			g.stop(id)
			require.NoError(t, g.options[id].Transport.Close())
		}
		wharfGroups.Delete(t.Name())
	})
	n := g.leader()
	must(fillWharf.Do(t.Context(), n, t.Name()))
	var backup bytes.Buffer
	must(n.Backup(t.Context(), &backup))
	g.backup = backup.Bytes()
	must(clearWharf.Do(t.Context(), n, none{}))
	// With these snapshots, a restart decodes no crate.
	g.requireCrates(0)
	for _, n := range g.nodes {
		must(n.Snapshot(t.Context()))
	}
	wharfGroups.Store(t.Name(), g)
	return g
}

func (g *wharfGroup) decode() error {
	g.decoded.Add(1)
	time.Sleep(crateTime)
	return nil
}

func (g *wharfGroup) start(id raft.PeerID) {
	o := g.options[id]
	o.StateMachine = g.machine()
	g.nodes[id] = must(node.Start(o))
}

func (g *wharfGroup) stop(id raft.PeerID) {
	require.NoError(g.t, g.nodes[id].Stop(context.Background()))
}

func (g *wharfGroup) leader() *node.Node {
	return g.nodes[must(g.nodes["n1"].WaitLeader(g.t.Context())).ID]
}

// restore begins to restore the backup through n.
func (g *wharfGroup) restore(ctx context.Context, n *node.Node) <-chan error {
	done := make(chan error, 1)
	go func() { done <- n.Restore(ctx, bytes.NewReader(g.backup)) }()
	return done
}

func (g *wharfGroup) requireCrates(want int) {
	g.t.Helper()
	for id, n := range g.nodes {
		require.Equal(g.t, want, must(countCrates.Do(g.t.Context(), n, none{})), id)
	}
}

// callDuring writes and reads through every member until the restore has succeeded. It requires that all calls succeed
// without an election, and returns the duration of the slowest.
func (g *wharfGroup) callDuring(restore <-chan error) (slowest time.Duration) {
	term, ctx := g.leader().Status().Term, g.t.Context()
	var callers sync.WaitGroup
	var mu sync.Mutex
	for _, n := range g.nodes {
		callers.Go(func() {
			for len(restore) == 0 {
				time.Sleep(300 * time.Millisecond)
				begun := time.Now()
				_, err := visitWharf.Do(ctx, n, none{})
				if err == nil {
					_, err = countCrates.Do(ctx, n, none{})
				}
				if err != nil {
					g.t.Error(err)
				}
				mu.Lock()
				slowest = max(slowest, time.Since(begun))
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	require.NoError(g.t, <-restore)
	g.requireCrates(crates)
	require.Equal(g.t, term, g.leader().Status().Term)
	return slowest
}

// The library can't know what a wrapper does with a backup, so commands wait while the wrapper restores one.
func TestAtomicCommandsOutwaitALongRestore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := newWharfGroup(t, func() fsm.StateMachine { return wrapper{wharfApp.NewMachine()} })
		require.Greater(t, g.callDuring(g.restore(t.Context(), g.leader())), crates*crateTime/2)
	})
}
