package hangs

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

const clusterName = "c"

// gate blocks one of a program's functions. Each of them calls pass with its name.
type gate struct {
	released chan struct{}

	mu      sync.Mutex
	closed  string
	reached bool
}

func newGate() *gate { return &gate{released: make(chan struct{})} }

func (g *gate) pass(function string) {
	g.mu.Lock()
	hangs := g.closed == function
	g.reached = g.reached || hangs
	g.mu.Unlock()
	if hangs {
		<-g.released
	}
}

func (g *gate) block(function string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = function
}

func (g *gate) wasReached() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reached
}

// release may be called more than once, but only by the test's goroutine.
func (g *gate) release() {
	select {
	case <-g.released:
	default:
		close(g.released)
	}
}

// wires connects transports in memory. No address is ever dialed.
type wires struct{ listeners, open sync.Map }

func (w *wires) listen(addr string) net.Listener {
	l := bufconn.Listen(32 << 10)
	w.listeners.Store(addr, l)
	return l
}

func (w *wires) dial(ctx context.Context, addr string) (net.Conn, error) {
	l, ok := w.listeners.Load(addr)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := l.(*bufconn.Listener).DialContext(ctx)
	if err == nil {
		w.open.Store(conn, true)
	}
	return conn, err
}

// reset closes all connections.
func (w *wires) reset() {
	for conn := range w.open.Range {
		_ = conn.(net.Conn).Close()
	}
}

// setup describes a group of three voters.
type setup struct {
	grpc, tls, hosted bool
}

type group struct {
	setup
	t       *testing.T
	wires   wires
	members []*member
}

type member struct {
	*node.Node
	*gate
	group *group
	peer  raft.Peer
	dir   string
	lines lines
	host  *node.Host
	// isBehind is set if the member has missed commands.
	isBehind bool
	// closers end what start has opened, last to first.
	closers []func() error
}

// startGroup returns a group that has committed a command. Call it in a bubble.
func startGroup(t *testing.T, s setup) *group {
	g := &group{setup: s, t: t}
	for i := range 3 {
		peer := raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i+1)), Addr: fmt.Sprint("127.0.0.1:", i+1)}
		g.members = append(g.members, &member{gate: newGate(), group: g, peer: peer, dir: t.TempDir()})
	}
	t.Cleanup(func() {
		for _, m := range g.members {
			m.release()
		}
		for _, m := range g.members {
			m.stop()
		}
	})
	for _, m := range g.members {
		m.start()
	}
	g.requireCommits(g.members...)
	time.Sleep(3 * time.Second)
	return g
}

func (m *member) start() {
	g, t := m.group, m.group.t
	log := slog.New(handler{m.gate, &m.lines})
	link := m.listen(log)
	m.closers = []func() error{link.Close}
	o := node.Options{
		StateMachine: &machine{m.gate}, Bootstrap: node.BootstrapIfEmpty,
		Snapshot: node.SnapshotPolicy{TrailingEntries: 1, CatchUpBytes: 1},
		Authorize: func(r node.Request) error {
			m.pass("Options.Authorize")
			return node.AuthorizeMembers(r)
		},
	}
	for _, other := range g.members {
		o.Peers = append(o.Peers, other.peer)
	}
	var err error
	if g.hosted {
		m.host, err = node.NewHost(node.HostOptions{ID: m.peer.ID, Cluster: clusterName, Dir: m.dir, Transport: link, Logger: log})
		require.NoError(t, err)
		m.closers = append(m.closers, func() error { return m.host.Stop(within(t, time.Minute)) })
		o.Group = "default"
		m.Node, err = m.host.Start(o)
		require.NoError(t, err)
		return
	}
	segments, err := logmanager.OpenDir(m.dir+"/log", logmanager.SegmentOptions{Cluster: clusterName, Peer: m.peer.ID, Logger: log})
	require.NoError(t, err)
	files, err := snapshot.OpenDir(m.dir+"/snapshots", snapshot.Options{Cluster: clusterName, Group: "default", Peer: m.peer.ID, Logger: log})
	require.NoError(t, err)
	o.ID, o.Cluster, o.Logger, o.Transport = m.peer.ID, clusterName, log, link
	o.Store, o.Snapshots = logStore{segments, m.gate}, snapshotStore{files, m.gate}
	m.Node, err = node.Start(o)
	require.NoError(t, err)
	m.closers = append(m.closers, segments.Close, files.Close, func() error { return m.Stop(within(t, time.Minute)) })
}

func (m *member) listen(log *slog.Logger) transport.Transport {
	g, addr := m.group, m.peer.Addr
	l := listener{g.wires.listen(addr), m.gate}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		m.pass("WithDialer")
		c, err := g.wires.dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return conn{c, m.gate}, nil
	}
	identify := func(s tls.ConnectionState) ([]raft.PeerID, error) {
		m.pass("WithIdentity")
		return []raft.PeerID{raft.PeerID(s.PeerCertificates[0].URIs[0].Path[1:])}, nil
	}
	if g.grpc {
		o := []grpctransport.Option{grpctransport.WithLogger(log), grpctransport.WithListener(l), grpctransport.WithDialer(dial),
			grpctransport.WithServerOptions(grpc.StreamInterceptor(m.interceptServer)),
			grpctransport.WithDialOptions(grpc.WithStreamInterceptor(m.interceptClient))}
		if g.tls {
			o = append(o, grpctransport.WithTLSFunc(m.tlsFunc()), grpctransport.WithIdentity(identify))
		}
		t, err := grpctransport.Listen(addr, o...)
		require.NoError(g.t, err)
		return t
	}
	o := []tcptransport.Option{tcptransport.WithLogger(log), tcptransport.WithListener(l), tcptransport.WithDialer(dial)}
	if g.tls {
		o = append(o, tcptransport.WithTLSFunc(m.tlsFunc()), tcptransport.WithIdentity(identify))
	}
	t, err := tcptransport.Listen(addr, o...)
	require.NoError(g.t, err)
	return ownTransport{t, m.gate}
}

func (m *member) tlsFunc() func() (server, client *tls.Config, err error) {
	server, client := meshtest.TLS(m.group.t, clusterName, m.peer.ID).Both()
	own := server.Certificates[0]
	server.Certificates, client.Certificates = nil, nil
	server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		m.pass("GetCertificate")
		return &own, nil
	}
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		m.pass("GetClientCertificate")
		return &own, nil
	}
	verify := func(tls.ConnectionState) error {
		m.pass("VerifyConnection")
		return nil
	}
	server.VerifyConnection, client.VerifyConnection = verify, verify
	return func() (*tls.Config, *tls.Config, error) {
		m.pass("WithTLSFunc")
		return server, client, nil
	}
}

func (m *member) stop() {
	for _, end := range slices.Backward(m.closers) {
		require.NoError(m.group.t, end())
	}
	m.closers = nil
	m.group.wires.listeners.Delete(m.peer.Addr)
}

// roles returns the leader and its followers.
func (g *group) roles() (leader *member, followers []*member) {
	for _, m := range g.members {
		if m.Status().Role == node.Leader {
			leader = m
		}
	}
	require.NotNil(g.t, leader)
	return leader, g.except(leader)
}

func (g *group) except(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(g.members), func(other *member) bool { return other == m })
}

// command is larger than any heartbeat, so that a connection can tell them apart.
var command = make([]byte, 2*bulkBytes)

// requireCommits requires that a command succeeds on each of the members.
func (g *group) requireCommits(members ...*member) {
	g.t.Helper()
	for _, m := range members {
		m.insist(command)
	}
}

// requireLoad requires that m applies more than the default of Options.MaxPendingBytes.
func (g *group) requireLoad(m *member) {
	for range 24 {
		m.insist(make([]byte, 1<<20))
	}
}

// insist repeats a command until it succeeds, for up to a minute.
func (m *member) insist(command []byte) {
	t := m.group.t
	t.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		_, err := m.Apply(within(t, 5*time.Second), command)
		if err == nil || time.Since(begun) > time.Minute {
			require.NoError(t, err, "on %s", m.peer.ID)
			return
		}
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}
