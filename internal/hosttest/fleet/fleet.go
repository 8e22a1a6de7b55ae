// Package fleet runs Hosts with their admin handlers, on real directories and an in-memory network, and operates them
// only through the public API. Use it in virtual time; see package bubble.
//
// The methods that change the fleet can fail the test, so only the test's goroutine may call them. Any goroutine may
// use the read-only methods and the result of Operator.
package fleet

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Fleet is a set of simulated processes, each with one Host. Set its fields before starting the processes that they
// affect.
type Fleet struct {
	Net *transport.Network
	// Addrs overrides the addresses of processes. The default is the process's ID followed by ":1".
	Addrs map[raft.PeerID]string

	// Zone returns the availability zone of a process. Like the hooks below, it may be nil.
	Zone       func(raft.PeerID) string
	BeforeHost func(*node.HostOptions)
	// BeforeReplica is called before a replica starts, and may change its options and its state machine. If it returns
	// an error, the replica is not started.
	BeforeReplica func(raft.PeerID, *node.Options, *State) error
	// AfterDeletion is called after a process has dropped the state machine of a deleted replica.
	AfterDeletion func(raft.PeerID, raft.GroupID)

	t   testing.TB
	top string

	mu        sync.Mutex
	processes map[raft.PeerID]*Process // only the running processes
}

// Process is a simulated process that runs one node.Host. A restart creates a new Process.
type Process struct {
	*node.Host
	fleet   *Fleet
	link    transport.Transport
	handler http.Handler
	states  sync.Map // maps each raft.GroupID to its *State
}

// New returns a fleet without processes. Any processes that are running when the test ends are killed.
func New(t testing.TB) *Fleet {
	f := &Fleet{Net: transport.NewNetwork(1), Addrs: map[raft.PeerID]string{}, t: t, top: t.TempDir(),
		processes: map[raft.PeerID]*Process{}}
	t.Cleanup(func() { f.Kill(f.Running()...) })
	return f
}

func (f *Fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// Dir returns the directory of a process.
func (f *Fleet) Dir(id raft.PeerID) string { return filepath.Join(f.top, string(id)) }

// Peers returns the given processes as peers, with their current addresses.
func (f *Fleet) Peers(ids ...raft.PeerID) (peers []raft.Peer) {
	for _, id := range ids {
		p := raft.Peer{ID: id, Addr: f.Addrs[id]}
		if p.Addr == "" {
			p.Addr = string(id) + ":1"
		}
		peers = append(peers, p)
	}
	return peers
}

// Boot starts processes, and the groups that they have stored.
func (f *Fleet) Boot(ids ...raft.PeerID) {
	f.t.Helper()
	for _, id := range ids {
		p := f.Open(id)
		for g := range p.Stored() {
			_, err := p.StartReplica(node.Options{Group: g})
			f.must(err)
		}
	}
}

// Open starts a process, and none of its groups.
func (f *Fleet) Open(id raft.PeerID) *Process {
	f.t.Helper()
	p := &Process{fleet: f, link: f.Net.Transport(f.Peers(id)[0].Addr)}
	o := node.HostOptions{ID: id, Cluster: "fleet", Dir: f.Dir(id), Transport: p.link,
		Logger: slog.New(slog.DiscardHandler)}
	if f.BeforeHost != nil {
		f.BeforeHost(&o)
	}
	var err error
	if p.Host, err = node.NewHost(o); err != nil {
		f.must(errors.Join(err, p.link.Close()))
	}
	replicas := admin.Replicas{Start: p.StartReplica, Deleted: p.forget}
	if f.Zone != nil {
		replicas.Zone = f.Zone(id)
	}
	p.handler = admin.HostHandler(p.Host, admin.WithReplicas(replicas),
		admin.WithAuthorize(func(*http.Request) error { return nil }))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.processes[id] = p
	return p
}

// Stop shuts processes down gracefully.
func (f *Fleet) Stop(ids ...raft.PeerID) {
	f.t.Helper()
	for _, id := range ids {
		p := f.Process(id)
		f.mu.Lock()
		delete(f.processes, id)
		f.mu.Unlock()
		f.must(errors.Join(p.Stop(context.Background()), p.link.Close()))
	}
}

// Kill closes the processes' transports and then stops them, so that to the other processes they seem to have crashed.
func (f *Fleet) Kill(ids ...raft.PeerID) {
	f.t.Helper()
	for _, id := range ids {
		f.must(f.Process(id).link.Close())
	}
	f.Stop(ids...)
}

// Wipe deletes the directory of a process that does not run.
func (f *Fleet) Wipe(id raft.PeerID) {
	f.t.Helper()
	f.must(os.RemoveAll(f.Dir(id)))
}

// Running returns the processes that run, sorted.
func (f *Fleet) Running() []raft.PeerID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.processes))
}

// Process returns a process, or nil if it does not run.
func (f *Fleet) Process(id raft.PeerID) *Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.processes[id]
}

// StartReplica starts a member of a group in this process, with an empty [State] as its state machine. The process's
// admin handler also calls it to create replicas.
func (p *Process) StartReplica(o node.Options) (*node.Node, error) {
	s := &State{}
	o.StateMachine, o.Snapshot = s, node.SnapshotPolicy{Entries: 20, TrailingEntries: 1}
	if before := p.fleet.BeforeReplica; before != nil {
		if err := before(p.ID(), &o, s); err != nil {
			return nil, err
		}
	}
	n, err := p.Start(o)
	if err == nil {
		p.states.Store(o.Group, s)
	}
	return n, err
}

func (p *Process) forget(g raft.GroupID) error {
	p.states.Delete(g)
	if after := p.fleet.AfterDeletion; after != nil {
		after(p.ID(), g)
	}
	return nil
}

// State returns this process's state machine for group g, or nil.
func (p *Process) State(g raft.GroupID) *State {
	found, _ := p.states.Load(g)
	s, _ := found.(*State)
	return s
}

// Found bootstraps a new group on those of its initial voters that are running. It does not wait for a leader.
func (f *Fleet) Found(g raft.GroupID, voters ...raft.PeerID) {
	f.t.Helper()
	for _, id := range voters {
		if p := f.Process(id); p != nil {
			_, err := p.StartReplica(
				node.Options{Group: g, Peers: f.Peers(voters...), Bootstrap: node.BootstrapIfEmpty})
			f.must(err)
		}
	}
}

// Member returns the member of a group on a process, or nil.
func (f *Fleet) Member(id raft.PeerID, g raft.GroupID) (n *node.Node) {
	if p := f.Process(id); p != nil {
		n, _ = p.Group(g)
	}
	return n
}

// Leader returns the member that leads a group in the latest term, or nil.
func (f *Fleet) Leader(g raft.GroupID) (leader *node.Node) {
	for _, id := range f.Running() {
		if n := f.Member(id, g); n != nil && n.Status().Role == node.Leader &&
			(leader == nil || n.Status().Term > leader.Status().Term) {
			leader = n
		}
	}
	return leader
}

// Holders returns the running processes that have data of a group, sorted.
func (f *Fleet) Holders(g raft.GroupID) []raft.PeerID {
	return slices.DeleteFunc(f.Running(), func(id raft.PeerID) bool {
		p := f.Process(id)
		return p == nil || !slices.Contains(slices.Collect(p.Stored()), g)
	})
}

// Apply applies a command through the leader. It retries for up to a minute, but only after errors which guarantee that
// the command was not appended.
func (f *Fleet) Apply(g raft.GroupID, command string) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for err := raft.ErrNoLeader; ; {
		if n := f.Leader(g); n != nil {
			if _, err = n.Apply(ctx, []byte(command)); raft.OutcomeOf(err) != raft.NotAppended {
				return err
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// Read does a linearizable read of group g on the given process, and returns all commands that have been applied there.
func (f *Fleet) Read(id raft.PeerID, g raft.GroupID) ([]string, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	p, n := f.Process(id), f.Member(id, g)
	if n == nil {
		return nil, raft.ErrStopped
	}
	s := p.State(g)
	if _, err := n.Read(ctx); err != nil || s == nil {
		return nil, errors.Join(err, errors.New("no state was read"))
	}
	return s.Commands(), nil
}
