package placement_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// fleet is real Hosts and their admin handlers, in virtual time.
type fleet struct {
	placement.Cluster
	t         *testing.T
	net       *transport.Network
	processes map[raft.PeerID]*process
	written   map[raft.GroupID]int64
}

type process struct {
	*node.Host
	transport transport.Transport
	handler   http.Handler
	counters  sync.Map // by group
	down      bool
	refusal   error
}

type counter struct{ atomic.Int64 }

func (c *counter) Apply(raft.Entry) any { return c.Add(1) }

func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Append(nil, c.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var n int64
	_, err := fmt.Fscan(r, &n)
	c.Store(n)
	return err
}

func peer(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }

// withFleet runs a test with the groups g0 and up on a, b and c, and nothing on d and e.
func withFleet(t *testing.T, groups int, test func(*testing.T, *fleet)) {
	bubble.Test(t, func(t *testing.T) {
		f := &fleet{t: t, net: transport.NewNetwork(1), processes: map[raft.PeerID]*process{},
			written: map[raft.GroupID]int64{}}
		for _, id := range []raft.PeerID{"a", "b", "c", "d", "e"} {
			f.boot(id)
			f.Addrs = append(f.Addrs, "http://"+string(id))
		}
		f.Cluster = f.through(f.serve)
		for i := range groups {
			o := node.Options{Group: raft.GroupID(fmt.Sprint("g", i)), Bootstrap: node.BootstrapIfEmpty,
				Peers: []raft.Peer{peer("a"), peer("b"), peer("c")}}
			for _, p := range o.Peers {
				_, err := f.processes[p.ID].start(o)
				require.NoError(t, err)
			}
			f.written[o.Group] = 0
		}
		f.requireWhole()
		test(t, f)
	})
}

// boot starts a process with an empty directory.
func (f *fleet) boot(id raft.PeerID) {
	p := &process{transport: f.net.Transport(peer(id).Addr)}
	var err error
	p.Host, err = node.NewHost(node.HostOptions{ID: id, Dir: f.t.TempDir(), Transport: p.transport,
		Logger: slog.New(slog.DiscardHandler)})
	require.NoError(f.t, err)
	p.handler = admin.HostHandler(p.Host,
		admin.WithAuthorize(func(*http.Request) error { return nil }),
		admin.WithReplicas(admin.Replicas{Start: p.start, Deleted: func(g raft.GroupID) error {
			p.counters.Delete(g)
			if n := f.leader(g); n != nil {
				c := n.Status().Configuration
				assert.False(f.t, c.IsVoter(id), "the data of %s was deleted under %v", id, c)
			}
			return nil
		}}))
	f.processes[id] = p
	f.t.Cleanup(func() { f.stop(p) })
}

func (f *fleet) stop(p *process) {
	p.down = true
	require.NoError(f.t, errors.Join(p.transport.Close(), p.Stop(context.Background())))
}

func (p *process) start(o node.Options) (*node.Node, error) {
	if p.refusal != nil {
		return nil, p.refusal
	}
	o.StateMachine, o.Snapshot = &counter{}, node.SnapshotPolicy{Entries: 20, TrailingEntries: 1}
	p.counters.Store(o.Group, o.StateMachine)
	return p.Start(o)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// through returns an operator whose requests go through send.
func (f *fleet) through(send roundTripper) placement.Cluster {
	return placement.Cluster{Addrs: f.Addrs, Client: &http.Client{Transport: send}}
}

func (f *fleet) serve(r *http.Request) (*http.Response, error) {
	p := f.processes[raft.PeerID(r.URL.Host)]
	if p.down || r.Context().Err() != nil {
		return nil, errors.New("no connection")
	}
	w := httptest.NewRecorder()
	p.handler.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

func (f *fleet) leader(g raft.GroupID) *node.Node {
	for _, p := range f.processes {
		if n, ok := p.Group(g); ok && !p.down && n.Status().Role == node.Leader {
			return n
		}
	}
	return nil
}

func (f *fleet) must(plan placement.Plan, err error) placement.Plan {
	f.t.Helper()
	require.NoError(f.t, err)
	return plan
}

func (f *fleet) run(plan placement.Plan, err error) {
	f.t.Helper()
	require.NoError(f.t, f.Run(f.t.Context(), f.must(plan, err), nil))
}

// settle lets elections end, and verdicts form.
func settle() { time.Sleep(4 * time.Second) }

// holders returns the running processes that have data of a group, as in "abc".
func (f *fleet) holders(g raft.GroupID) string {
	var ids []byte
	for id, p := range f.processes {
		if !p.down && slices.Contains(slices.Collect(p.Stored()), g) {
			ids = append(ids, id...)
		}
	}
	slices.Sort(ids)
	return string(ids)
}

// requireWhole checks that each group works, and has three voters with all data and nothing else.
func (f *fleet) requireWhole() {
	f.t.Helper()
	settle()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for g := range f.written {
		leader := f.leader(g)
		require.NotNil(f.t, leader, g)
		require.Equal(f.t, 1, leader.Health().Spare, leader.Health())
		_, err := leader.Apply(ctx, []byte("+"))
		require.NoError(f.t, err)
		f.written[g]++
		c := leader.Status().Configuration
		require.Len(f.t, c.Voters, 3)
		require.Empty(f.t, c.Learners)
		require.Len(f.t, f.holders(g), 3)
		for _, v := range c.Voters {
			require.Equal(f.t, peer(v.ID), v)
			n, _ := f.processes[v.ID].Group(g)
			_, err := n.Read(ctx)
			require.NoError(f.t, err)
			state, _ := f.processes[v.ID].counters.Load(g)
			require.Equal(f.t, f.written[g], state.(*counter).Load())
		}
	}
}
