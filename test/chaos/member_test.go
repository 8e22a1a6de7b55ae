//go:build unix

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/rpc"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/health"

	"github.com/jraft-go/jraft/admin/grpchealth"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	cluster         = "chaos"
	electionTimeout = 400 * time.Millisecond // short, so that many elections fit in a run
	callTimeout     = 3 * time.Second
)

// Member is what the process of a member serves to the test, by net/rpc over its standard streams.
type Member struct {
	node    *node.Node
	state   registers
	session atomic.Pointer[node.Session]
}

// None stands for no argument, or no result.
type None struct{}

// duplex joins two pipes to a connection.
type duplex struct {
	io.Reader
	io.WriteCloser
}

// serveMember is the main function of a member's process. It returns when the test has gone.
func serveMember() {
	if err := errors.Join(rpc.Register(new(Member)), rpc.Register(new(Members))); err != nil {
		panic(err)
	}
	rpc.ServeConn(duplex{os.Stdin, os.Stdout})
}

// Settings are the argument of Start.
type Settings struct {
	Self           raft.Peer
	Peers          []raft.Peer
	Proxies        map[string]string // by the address in the configuration
	Dir            string
	Cert, Key, CA  string
	Leases         bool
	FollowerCommit bool
	Setup          Setup
	Defaults       bool // of timeouts and snapshots, in place of ones that make much happen
	Groups         int  // how many a node.Host runs; 0: one, with node.Start
	Founded        bool // the Host may not found them
}

func (m *Member) Start(s Settings, listening *string) error {
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	ownHealth := health.NewServer()
	t, err := listen(s, logger, ownHealth)
	if err != nil {
		return err
	}
	*listening = t.Addr()
	m.state.values = make(map[int]int64)
	o := node.Options{ID: s.Self.ID, Cluster: cluster, Peers: s.Peers, Bootstrap: node.BootstrapIfEmpty,
		StateMachine: &m.state, Transport: t, Logger: logger, ElectionTimeout: electionTimeout,
		FollowerCommit: s.FollowerCommit,
		LeaseReads:     s.Leases, Snapshot: node.SnapshotPolicy{Entries: 50, TrailingEntries: 10}}
	if s.Defaults {
		o.ElectionTimeout, o.Snapshot = 0, node.SnapshotPolicy{}
	}
	if s.Setup.Hooks == hooksOn {
		o.Authorize = authorize
	}
	if err := openStores(s, &o); err != nil {
		return err
	}
	m.node, err = node.Start(o)
	if err == nil && s.Setup.Server == serverShared {
		go grpchealth.PublishLeader(context.Background(), m.node, ownHealth)
	}
	return err
}

// Tune replaces the member's tuning, and returns the former one.
func (m *Member) Tune(next node.Tuning, former *node.Tuning) error {
	*former = m.node.Tuning()
	return m.node.Tune(next)
}

// Burst applies large commands, which write to a register that no client uses. It ignores their errors.
func (m *Member) Burst(commands int, _ *None) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	var running sync.WaitGroup
	for range commands {
		running.Go(func() { _, _ = m.write(ctx, Call{Key: -1, Write: 1, Padding: make([]byte, 256<<10)}) })
	}
	running.Wait()
	return nil
}

// Call is a write or read of one register.
type Call struct {
	Key     int
	Write   int64  // a value that no other call writes; 0: this is a read
	Padding []byte // makes some commands large
	Session bool
	Mode    node.ReadMode
}

// Answer is the value that a call read or replaced, or else what its error says.
type Answer struct {
	Value   int64
	Failed  bool
	Outcome raft.Outcome
}

func (m *Member) Call(c Call, a *Answer) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	var err error
	if c.Write == 0 {
		a.Value, err = node.Query(ctx, m.node, func() (int64, error) { return m.state.get(c.Key), nil },
			node.Mode(c.Mode))
	} else {
		var r node.Result
		if r, err = m.write(ctx, c); err == nil {
			a.Value = r.Value.(int64)
		}
	}
	a.Failed, a.Outcome = err != nil, raft.OutcomeOf(err)
	return nil
}

func (m *Member) write(ctx context.Context, c Call) (node.Result, error) {
	command := fmt.Appendf(nil, "%d %d %s", c.Key, c.Write, c.Padding)
	if !c.Session {
		return m.node.Apply(ctx, command)
	}
	if m.session.Load() == nil {
		s, err := m.node.NewSession(ctx)
		if err != nil {
			return node.Result{}, err
		}
		m.session.Store(s)
	}
	return m.session.Load().Apply(ctx, command)
}

func (m *Member) Replace(c raft.Configuration, _ *None) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	_, err := m.node.ChangePeers(ctx, node.Replace(c.Voters, c.Learners))
	return err
}

func (m *Member) Transfer(to raft.PeerID, leader *raft.PeerID) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	*leader, err = m.node.TransferLeadership(ctx, to)
	return err
}

// State returns all registers, after a linearizable read.
func (m *Member) State(_ None, values *map[int]int64) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	_, err = m.node.Read(ctx)
	*values = m.state.all()
	return err
}

// Status is what the test needs of node.Status.
type Status struct {
	Text     string
	Term     raft.Term
	Leader   raft.PeerID
	Voters   int
	Votes    int // voters whose vote counts
	Snapshot raft.Index
	Sleeping bool
}

func (m *Member) Status(_ None, out *Status) error {
	s := m.node.Status()
	*out = Status{Text: s.String(), Term: s.Term, Leader: s.Leader.ID, Sleeping: s.Sleeping,
		Voters: len(s.Configuration.Voters),
		Votes:  len(s.Configuration.Voters) - len(s.NoVote), Snapshot: s.Snapshot.Last.Index}
	return m.node.Err()
}

// Usage is what a process holds.
type Usage struct{ HeapKiB, Goroutines, Descriptors int }

func (m *Member) Usage(_ None, u *Usage) error {
	runtime.GC()
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	open, err := os.ReadDir("/dev/fd")
	*u = Usage{int(mem.HeapAlloc >> 10), runtime.NumGoroutine(), len(open)}
	return err
}

// registers is the state machine. A write returns the value that it replaces.
type registers struct {
	mu     sync.Mutex
	values map[int]int64
}

func (r *registers) Apply(e raft.Entry) any {
	var key int
	var value int64
	if _, err := fmt.Sscan(string(e.Data), &key, &value); err != nil {
		panic(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.values[key]
	r.values[key] = value
	return old
}

func (r *registers) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(r.all())
	return fsm.Bytes(b), err
}

func (r *registers) Restore(from fsm.SnapshotReader) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.values)
	return json.NewDecoder(from).Decode(&r.values)
}

func (r *registers) get(key int) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.values[key]
}

func (r *registers) all() map[int]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.values)
}
