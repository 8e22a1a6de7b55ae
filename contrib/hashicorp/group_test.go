package raft

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// api is what the tests use of the Raft of either library.
type api interface {
	Apply([]byte, time.Duration) ApplyFuture
	ApplyLog(Log, time.Duration) ApplyFuture
	Barrier(time.Duration) Future
	VerifyLeader() Future
	BootstrapCluster(Configuration) Future
	GetConfiguration() ConfigurationFuture
	AddVoter(ServerID, ServerAddress, uint64, time.Duration) IndexFuture
	AddNonvoter(ServerID, ServerAddress, uint64, time.Duration) IndexFuture
	DemoteVoter(ServerID, uint64, time.Duration) IndexFuture
	RemoveServer(ServerID, uint64, time.Duration) IndexFuture
	LeadershipTransfer() Future
	LeadershipTransferToServer(ServerID, ServerAddress) Future
	Snapshot() SnapshotFuture
	Restore(*SnapshotMeta, io.Reader, time.Duration) error
	ReloadConfig(ReloadableConfig) error
	ReloadableConfig() ReloadableConfig
	State() RaftState
	LeaderWithID() (ServerAddress, ServerID)
	LeaderCh() <-chan bool
	LastContact() time.Time
	AppliedIndex() uint64
	CommitIndex() uint64
	LastIndex() uint64
	Stats() map[string]string
	Shutdown() Future
}

type library string

const ours, theirs library = "jraft", "hashicorp"

type stores interface {
	LogStore
	StableStore
}

func (l library) start(c *Config, f FSM, s stores, snaps SnapshotStore, t Transport) (api, error) {
	if l == theirs {
		return hraft.NewRaft(c, f, s, s, snaps, t)
	}
	return NewRaft(c, f, s, s, snaps, t)
}

// list is a state machine that keeps all that it is given.
type list struct {
	mu       sync.Mutex
	items    []string
	restores int
	hook     func(*Log)
	gate     chan struct{} // the command "wait" waits for it
}

// setHook makes Apply call a function before it applies an entry.
func (s *list) setHook(hook func(*Log)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

func (s *list) Apply(l *Log) any {
	s.mu.Lock()
	hook := s.hook
	s.mu.Unlock()
	if hook != nil {
		hook(l)
	}
	item := string(l.Data)
	switch {
	case l.Type == LogConfiguration:
		item = fmt.Sprint(len(DecodeConfiguration(l.Data).Servers), " servers ", l.Term > 0)
	case len(l.Extensions) > 0:
		item += "+" + string(l.Extensions)
	case item == "wait":
		<-s.gate
	case item == "panic":
		panic("a defect of the state machine")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(s.items, item)
	return len(s.items)
}

func (s *list) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.items)
}

func (s *list) Snapshot() (FSMSnapshot, error) { return listSnapshot(s.all()), nil }

func (s *list) Restore(r io.ReadCloser) error {
	defer r.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restores++
	return json.NewDecoder(r).Decode(&s.items)
}

type listSnapshot []string

func (s listSnapshot) Persist(sink SnapshotSink) error { return json.NewEncoder(sink).Encode(s) }
func (listSnapshot) Release()                          {}

type batchList struct{ *list }

func (s batchList) ApplyBatch(logs []*Log) (results []any) {
	for _, l := range logs {
		results = append(results, s.Apply(l))
	}
	return results
}

type configurationList struct{ *list }

func (s configurationList) StoreConfiguration(_ uint64, c Configuration) {
	s.Apply(&Log{Data: fmt.Append(nil, len(c.Servers), " servers")})
}

// testGroup is a group in memory and in virtual time.
type testGroup struct {
	*testing.T
	library library // of members that start from now on
	wrap    func(*list) FSM
	prepare func(*testMember) // sees each new member before it starts
	members []*testMember
	seen    []string
}

type testMember struct {
	api
	Server
	config *Config
	state  *list
	store  *InmemStore
	snaps  SnapshotStore
	trans  *InmemTransport
	fsm    FSM                 // nil: a new list at each start
	logs   func(stores) stores // wraps the store
	delay  time.Duration       // of each AppendEntries that the member sends
}

// run plays a scenario, and returns what it has seen.
func run(t *testing.T, l library, scenario func(*testGroup)) (seen []string) {
	synctest.Test(t, func(t *testing.T) {
		g := &testGroup{T: t, library: l, wrap: func(l *list) FSM { return l }}
		defer settle()
		defer g.stop()
		scenario(g)
		seen = g.seen
	})
	return seen
}

func settle() {
	synctest.Sleep(12 * time.Second) // hashicorp/raft retries a follower after up to 10 s
}

func (g *testGroup) see(values ...any) { g.seen = append(g.seen, fmt.Sprintln(values...)) }

func (g *testGroup) must(f Future) { g.Helper(); require.NoError(g, f.Error()) }

func (g *testGroup) fails(want error, futures ...Future) {
	g.Helper()
	for i, f := range futures {
		require.True(g, f.Error() == want, "%s, call %d: got %v, want %v", g.library, i, f.Error(), want)
	}
}

func (g *testGroup) add() *testMember {
	m := &testMember{config: DefaultConfig(), store: NewInmemStore(), snaps: NewInmemSnapshotStore()}
	m.ID = ServerID(fmt.Sprint("host:400", len(g.members)))
	m.Address = ServerAddress(fmt.Sprint("memory/", len(g.members)))
	m.config.LocalID, m.config.LogOutput, m.config.LogLevel = m.ID, g.Output(), "error"
	if g.prepare != nil {
		g.prepare(m)
	}
	g.members = append(g.members, m)
	g.restart(m)
	return m
}

func (g *testGroup) restart(m *testMember) {
	if m.api != nil {
		g.must(m.Shutdown())
	}
	_, m.trans = NewInmemTransport(m.Address)
	m.state = &list{gate: make(chan struct{})}
	g.connect(m)
	machine, s := cmp.Or(m.fsm, g.wrap(m.state)), stores(m.store)
	if m.logs != nil {
		s = m.logs(s)
	}
	trans := Transport(m.trans)
	if m.delay > 0 {
		trans = slowLink{m.trans, m.delay}
	}
	r, err := g.library.start(m.config, machine, s, m.snaps, trans)
	require.NoError(g, err)
	m.api = r
}

type slowLink struct {
	*InmemTransport
	delay time.Duration
}

func (l slowLink) AppendEntries(id ServerID, to ServerAddress, call *AppendEntriesRequest, response *AppendEntriesResponse) error {
	time.Sleep(l.delay)
	return l.InmemTransport.AppendEntries(id, to, call, response)
}

func (m *testMember) setTimeouts(d time.Duration) {
	m.config.HeartbeatTimeout, m.config.ElectionTimeout, m.config.LeaderLeaseTimeout = d, d, d
}

func (g *testGroup) stop() {
	for _, m := range g.members {
		if m.api != nil {
			g.must(m.Shutdown())
		}
	}
}

func (g *testGroup) moveTo(l library) *testMember {
	g.stop()
	g.library = l
	for _, m := range g.members {
		g.restart(m)
	}
	return g.leader()
}

func (g *testGroup) connect(m *testMember) {
	for _, other := range g.members {
		m.trans.Connect(other.Address, other.trans)
		other.trans.Connect(m.Address, m.trans)
	}
}

func (g *testGroup) isolate(m *testMember) {
	m.trans.DisconnectAll()
	for _, other := range g.members {
		other.trans.Disconnect(m.Address)
	}
}

// found starts n voters, and returns the first one, which leads.
func (g *testGroup) found(n int) *testMember {
	first := g.add()
	g.must(first.BootstrapCluster(only(first)))
	g.leader()
	for range n - 1 {
		m := g.add()
		g.must(first.AddVoter(m.ID, m.Address, 0, 0))
	}
	settle()
	return first
}

func only(members ...*testMember) (c Configuration) {
	for _, m := range members {
		c.Servers = append(c.Servers, m.Server)
	}
	return c
}

func (g *testGroup) leader() *testMember {
	g.Helper()
	for range 5 {
		settle()
		for _, m := range g.members {
			if m.State() == Leader {
				return m
			}
		}
	}
	g.Fatal("no leader")
	return nil
}

func (g *testGroup) write(m *testMember, items ...string) {
	g.Helper()
	for _, item := range items {
		g.must(m.Apply([]byte(item), 0))
	}
}

// allHave checks the state of every member.
func (g *testGroup) allHave(items ...string) {
	g.Helper()
	settle()
	for _, m := range g.members {
		require.Equal(g, items, m.state.all(), "%s on %s", m.ID, g.library)
	}
}

// patience bounds waits in real time.
const patience = time.Minute

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
