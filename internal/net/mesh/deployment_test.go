package mesh_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// site runs deployments with the same cluster name and member IDs in virtual time. A test decides where their names lead.
type site struct {
	t *testing.T
	siteOptions
	network   memoryNetwork
	authority *certstest.Cert

	mu sync.Mutex
	// misdirect returns the process that a dial reaches. It is nil while all names are right.
	misdirect func(from, to *process) *process
	processes map[string]*process
	wires     []*wire
}

type siteOptions struct {
	via carrier
	// wildcard turns on mutual TLS, with certificates that are valid for every host name.
	wildcard bool
	// hosts makes each process a Host.
	hosts bool
	// advertise is one of advertisements.
	advertise string
}

// advertisements lists what processes may advertise: their configured addresses, private ones as behind NAT, the same
// one everywhere as behind sidecars, or no host at all.
var advertisements = []string{"configured", "private", "same", "none"}

func (o siteOptions) String() string {
	return fmt.Sprintf("%s,wildcard=%t,hosts=%t,advertise=%s", o.via.name, o.wildcard, o.hosts, o.advertise)
}

func newSite(t *testing.T, o siteOptions) *site {
	return &site{t: t, siteOptions: o, processes: map[string]*process{}, authority: certstest.Authority(t, nil, 365*certstest.Day)}
}

// wire is a connection that was meant for the process to.
type wire struct {
	net.Conn
	from, to, reached *process
	isClosed          atomic.Bool
}

func (w *wire) String() string { return w.from.Addr + " to " + w.to.Addr }

func (w *wire) Close() error {
	w.isClosed.Store(true)
	return w.Conn.Close()
}

func (s *site) dial(ctx context.Context, from *process, addr string) (net.Conn, error) {
	s.mu.Lock()
	w := &wire{from: from, to: s.processes[addr], reached: s.processes[addr]}
	if s.misdirect != nil && w.to != nil {
		w.reached = s.misdirect(from, w.to)
	}
	s.mu.Unlock()
	if w.reached == nil {
		return nil, fmt.Errorf("no route to %s", addr)
	}
	var err error
	if w.Conn, err = s.network.dial(ctx, w.reached.Addr); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wires = append(s.wires, w)
	return w, nil
}

func (s *site) setNames(misdirect func(from, to *process) *process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.misdirect = misdirect
}

// allWires returns every connection that has been made, also those that are closed.
func (s *site) allWires() []*wire {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.wires)
}

// process runs the members with one ID of a deployment.
type process struct {
	raft.Peer
	site      *site
	dir       string
	peers     []raft.Peer
	groups    []raft.GroupID
	transport *Transport
	host      *node.Host
	nodes     []*node.Node
}

// deploy starts a deployment, and writes to each of its groups. Without Hosts, only the first group runs.
func (s *site) deploy(name string, groups ...raft.GroupID) []*process {
	if !s.hosts {
		groups = groups[:1]
	}
	var peers []raft.Peer
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		peers = append(peers, raft.Peer{ID: id, Addr: fmt.Sprintf("%s-%s.raft.test:7000", id, name)})
	}
	var all []*process
	for _, peer := range peers {
		all = append(all, s.newProcess(peer, peers, groups))
	}
	for _, p := range all {
		p.start()
	}
	require.NoError(s.t, writeEverywhere(all, time.Minute))
	return all
}

func (s *site) newProcess(self raft.Peer, peers []raft.Peer, groups []raft.GroupID) *process {
	p := &process{Peer: self, site: s, dir: s.t.TempDir(), peers: peers, groups: groups}
	s.t.Cleanup(p.stop)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes[p.Addr] = p
	return p
}

func (p *process) start() {
	s, quiet := p.site, slog.New(slog.DiscardHandler)
	listener, _ := s.network.listen(p.Addr)
	advertised := map[string]string{"configured": p.Addr, "private": "private-" + p.Addr, "same": "127.0.0.1:7000", "none": ":7000"}
	opts := []mesh.Option{mesh.WithListener(listener), mesh.WithLogger(quiet), mesh.WithCluster("c"),
		mesh.WithAdvertise(advertised[s.advertise]),
		mesh.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) { return s.dial(ctx, p, addr) })}
	if s.wildcard {
		opts = append(opts, s.wildcardFor(p.ID))
	}
	var err error
	p.transport, err = s.via.listen(p.Addr, opts...)
	require.NoError(s.t, err)
	if s.hosts {
		p.host, err = node.NewHost(node.HostOptions{ID: p.ID, Cluster: "c", Dir: p.dir, Transport: p.transport, Logger: quiet})
		require.NoError(s.t, err)
	}
	for _, group := range p.groups {
		p.startGroup(group, p.peers)
	}
}

func (p *process) startGroup(group raft.GroupID, peers []raft.Peer) {
	o := node.Options{Group: group, Peers: peers, StateMachine: stateless{}, Bootstrap: node.BootstrapIfEmpty}
	o.Snapshot.TrailingEntries = 1
	start := p.host.Start
	if p.host == nil {
		start = node.Start
		o.ID, o.Cluster, o.Dir, o.Transport, o.Logger = p.ID, "c", p.dir, p.transport, slog.New(slog.DiscardHandler)
	}
	n, err := start(o)
	require.NoError(p.site.t, err)
	p.nodes = append(p.nodes, n)
}

func (s *site) wildcardFor(id raft.PeerID) mesh.Option {
	c := certstest.Member(s.t, s.authority, string(id), func(c *x509.Certificate) { c.DNSNames = []string{"*.raft.test"} })
	own, err := tls.X509KeyPair([]byte(c.PEM), []byte(c.KeyPEM))
	require.NoError(s.t, err)
	pool := x509.NewCertPool()
	pool.AddCert(s.authority.Certificate)
	return mesh.WithTLS(&tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: pool},
		&tls.Config{Certificates: []tls.Certificate{own}, RootCAs: pool})
}

func (p *process) stop() {
	t := p.site.t
	switch {
	case p.host != nil:
		require.NoError(t, p.host.Stop(context.Background()))
	case len(p.nodes) > 0:
		require.NoError(t, p.nodes[0].Stop(context.Background()))
	}
	if p.transport != nil {
		require.NoError(t, p.transport.Close())
	}
	p.host, p.nodes, p.transport = nil, nil, nil
}

// problems returns the problems that the process's members report.
func (p *process) problems() (list []node.Finding) {
	for _, n := range p.nodes {
		list = append(list, n.Health().Problems...)
	}
	return list
}

// retry calls try until it succeeds or ctx ends.
func retry(ctx context.Context, try func() error) error {
	for {
		if err := try(); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// writeEverywhere has each member commit and apply a command.
func writeEverywhere(all []*process, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for _, p := range all {
		for _, n := range p.nodes {
			if err := retry(ctx, func() error { _, err := n.Apply(ctx, []byte("x")); return err }); err != nil {
				return fmt.Errorf("a write on %s: %w", p.Addr, err)
			}
		}
	}
	return nil
}
