package routine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
)

// site has the machines of one group. Their addresses exist only in memory.
type site struct {
	*testing.T
	habits
	draw    *rand.Rand
	root    string
	network *transport.Network
	// routes maps the address that peers dial to the machine's IP address.
	routes sync.Map
	// first is the list with which the group began.
	first            []raft.Peer
	voters, learners []*machine
	all              []*machine
	ips              int
	writes           table.WriteLog
}

type machine struct {
	// Node is nil while the machine is down.
	*node.Node
	site *site
	id   raft.PeerID
	// ip is where the machine is, and addr what the operator calls it.
	ip, addr string
	dir      string
	// peers is Options.Peers in the machine's settings.
	peers []raft.Peer
	link  transport.Transport
	stop  func(context.Context) error
}

func newSite(t *testing.T, seed uint64) *site {
	s := &site{T: t, draw: rand.New(rand.NewPCG(seed, 0)), root: t.TempDir(), network: transport.NewNetwork(seed)}
	detach := vfs.Attach(s.root, new(table.Disk))
	t.Cleanup(func() {
		kill(s.all...)
		detach()
	})
	return s
}

// wire is a machine's transport. Its Addr may differ from the address that peers dial.
type wire struct {
	transport.Transport
	site *site
	own  string
}

func (w wire) Addr() string { return w.own }

func (w wire) resolve(addr string) string {
	if addr == w.own {
		return w.Transport.Addr()
	}
	if ip, ok := w.site.routes.Load(addr); ok {
		return ip.(string)
	}
	return addr
}

func (w wire) Send(addr string, all []raft.Message) { w.Transport.Send(w.resolve(addr), all) }

func (w wire) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	return w.Transport.Call(ctx, w.resolve(addr), r)
}

func (s *site) newMachine() *machine {
	m := &machine{site: s, id: raft.PeerID(fmt.Sprint("n", len(s.all)+1))}
	m.dir = filepath.Join(s.root, string(m.id))
	m.takeNewAddr()
	s.all = append(s.all, m)
	return m
}

func (m *machine) takeNewAddr() {
	s := m.site
	s.ips++
	m.ip = fmt.Sprintf("10.0.0.%d:7000", s.ips)
	m.addr = m.ip
	if s.addresses == hostNames {
		m.addr = fmt.Sprintf("host%d.example:7000", s.ips)
		s.routes.Store(m.addr, m.ip)
	}
}

// transportAddr returns the address that the machine's transport reports.
func (m *machine) transportAddr() string {
	switch m.site.addresses {
	case wildcards:
		return "[::]:7000"
	case behindNAT:
		return "172.17.0.2:7000"
	}
	return m.ip
}

func peersOf(all ...*machine) (list []raft.Peer) {
	for _, m := range all {
		list = append(list, raft.Peer{ID: m.id, Addr: m.addr})
	}
	return list
}

func (m *machine) start(mode node.BootstrapMode) {
	s := m.site
	if s.upkeep == keptCurrent && mode == node.BootstrapDefault {
		m.peers = peersOf(s.voters...)
	}
	m.link = wire{s.network.Transport(m.ip), s, m.transportAddr()}
	o, logger := node.Options{Peers: m.peers, Bootstrap: mode, StateMachine: table.NewPlainLedger()}, logtest.Logger(s.T)
	if s.isHosted {
		host, err := node.NewHost(node.HostOptions{ID: m.id, Dir: m.dir, Transport: m.link, Logger: logger})
		require.NoError(s, err)
		m.stop, o.Group = host.Stop, "g"
		m.Node, err = host.Start(o)
		require.NoError(s, err)
		return
	}
	o.ID, o.Dir, o.Transport, o.Logger = m.id, m.dir, m.link, logger
	n, err := node.Start(o)
	require.NoError(s, err)
	m.Node, m.stop = n, n.Stop
}

func start(all ...*machine) {
	for _, m := range all {
		m.start(node.BootstrapDefault)
	}
}

// kill cuts the machines off before they stop, so that a leader can't hand over.
func kill(all ...*machine) {
	all = slices.DeleteFunc(slices.Clone(all), func(m *machine) bool { return m.stop == nil })
	for _, m := range all {
		require.NoError(m.site, m.link.Close())
	}
	for _, m := range all {
		require.NoError(m.site, within(time.Minute, m.stop))
		m.Node, m.stop = nil, nil
	}
}

func (m *machine) wipe() {
	kill(m)
	require.NoError(m.site, os.RemoveAll(m.dir))
}

func within(limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return f(ctx)
}

// eventually repeats a call, and returns its last error. It is patient, because an idle leader in a Host calls a silent member only
// once a minute, and an empty member asks its peers for several such calls.
func eventually(f func(context.Context) error) error {
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(250 * time.Millisecond) {
		if err := within(10*time.Second, f); err == nil || time.Now().After(end) {
			return err
		}
	}
}

// serves returns nil once the member has acknowledged a write, has all earlier ones, and has its vote if it is a voter.
func (m *machine) serves(ctx context.Context) error {
	const group = "group"
	writes := &m.site.writes
	w, begun := writes.Add(group), time.Now()
	if _, err := m.Apply(ctx, table.EncodePlain(table.Item{Mark: w.Mark})); err != nil {
		return fmt.Errorf("%s: %w; its problems: %q", m.id, err, m.Health().Problems)
	}
	marks, err := node.Query(ctx, m.Node, func() ([]string, error) { return m.StateMachine().(*table.PlainLedger).Marks(), nil })
	if err != nil {
		return err
	}
	require.NoError(m.site, writes.Check(group, string(m.id), marks, begun))
	writes.Acknowledge(w)
	time.Sleep(300 * time.Millisecond) // the status follows
	if slices.Contains(m.Status().NoVote, m.id) {
		return fmt.Errorf("%s has no vote", m.id)
	}
	return nil
}

func mustServe(all ...*machine) {
	for _, m := range all {
		require.NoError(m.site, eventually(m.serves))
	}
}

// leader returns nil if no voter leads.
func (s *site) leader() *machine {
	for _, m := range s.voters {
		if m.Node != nil && m.Status().Role == node.Leader {
			return m
		}
	}
	return nil
}

func (s *site) change(changes ...node.Change) {
	require.NoError(s, eventually(func(ctx context.Context) error {
		l := s.leader()
		if l == nil {
			return raft.ErrNoLeader
		}
		_, err := l.ChangePeers(ctx, changes...)
		return err
	}))
}
