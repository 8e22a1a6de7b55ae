package admin_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// fleet is a group in virtual time whose members serve the admin API over real HTTP. Member nK has the address nK:7000, and
// the admin URL https://nK, which stands for TLS without using it.
type fleet struct {
	*testing.T
	network *transport.Network
	dir     string
	// scheme is the scheme in the members' labels.
	scheme string
	web    *http.Transport

	mu       sync.Mutex
	machines map[raft.PeerID]*machine
	// meddle may serve a request in place of the member's handler.
	meddle func(w http.ResponseWriter, r *http.Request, member http.Handler)
}

type machine struct {
	*node.Node
	stop func()
}

func peerOf(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":7000"} }

var byPassword = admin.WithAuthorize(func(r *http.Request) error {
	if r.Header.Get("Authorization") != "Bearer secret" {
		return admin.ErrPassword
	}
	return nil
})

// withFleet runs a test with the voters n1, n2 and n3, of which n1 leads. The client knows only n2.
func withFleet(t *testing.T, scheme string, test func(*fleet, *admin.Client)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, network: transport.NewNetwork(1), dir: t.TempDir(), scheme: scheme, machines: map[raft.PeerID]*machine{}}
		f.web = servePipes(t, f, func(host string) bool { return f.node(raft.PeerID(host)) != nil })
		f.start("n1", "n2", "n3")
		f.write("n1", "a")
		_, err := f.node("n1").TransferLeadership(f.within(time.Minute), "n1")
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		test(f, f.client("n2"))
	})
}

func (f *fleet) client(hosts ...string) *admin.Client {
	c := &admin.Client{Password: "secret", Transport: f.web}
	for _, host := range hosts {
		c.Addrs = append(c.Addrs, f.scheme+"://"+host)
	}
	return c
}

func (f *fleet) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	f.Cleanup(cancel)
	return ctx
}

// start starts members. Those whose IDs begin with w are witnesses.
func (f *fleet) start(ids ...raft.PeerID) {
	for _, id := range ids {
		link := f.network.Transport(peerOf(id).Addr)
		o := node.Options{
			ID: id, Dir: filepath.Join(f.dir, string(id)), Peers: []raft.Peer{peerOf("n1"), peerOf("n2"), peerOf("n3")},
			Bootstrap: node.BootstrapIfEmpty, StateMachine: newText(), Transport: link, Logger: logtest.Logger(f),
			Labels: map[string]string{admin.URLLabel: f.scheme + "://" + string(id)},
		}
		if id > "n3" {
			o.Bootstrap = node.BootstrapNever
		}
		if id[0] == 'w' {
			o.Witness, o.StateMachine = true, nil
		}
		n, err := node.Start(o)
		require.NoError(f, err)
		m := &machine{n, sync.OnceFunc(func() {
			assert.NoError(f, errors.Join(n.Stop(context.Background()), link.Close()))
		})}
		f.Cleanup(m.stop)
		f.mu.Lock()
		f.machines[id] = m
		f.mu.Unlock()
	}
}

func (f *fleet) stop(ids ...raft.PeerID) {
	for _, id := range ids {
		f.mu.Lock()
		m := f.machines[id]
		delete(f.machines, id)
		f.mu.Unlock()
		m.stop()
	}
}

// node returns nil unless the member runs.
func (f *fleet) node(id raft.PeerID) *node.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m := f.machines[id]; m != nil {
		return m.Node
	}
	return nil
}

func (f *fleet) write(id raft.PeerID, command string) {
	_, err := f.node(id).Apply(f.within(time.Minute), []byte(command))
	require.NoError(f, err)
}

func (f *fleet) read(id raft.PeerID) string {
	n := f.node(id)
	state, err := node.Query(f.within(time.Minute), n, func() (string, error) { return n.StateMachine().(*text).String(), nil })
	require.NoError(f, err)
	return state
}

func (f *fleet) setMeddler(meddle func(w http.ResponseWriter, r *http.Request, member http.Handler)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.meddle = meddle
}

func (f *fleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n := f.node(raft.PeerID(r.Host))
	f.mu.Lock()
	meddle := f.meddle
	f.mu.Unlock()
	switch {
	case n == nil:
		panic(http.ErrAbortHandler)
	case meddle != nil:
		meddle(w, r, admin.Handler(n, byPassword))
	default:
		admin.Handler(n, byPassword).ServeHTTP(w, r)
	}
}

// loseAnswer lets the member carry out a request, and then breaks the connection.
func loseAnswer(r *http.Request, member http.Handler) {
	member.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// servePipes returns a transport whose connections all lead to h. It refuses connections to hosts that are not up.
func servePipes(t *testing.T, h http.Handler, isUp func(host string) bool) *http.Transport {
	l, server := &pipeListener{make(chan net.Conn), make(chan struct{})}, &http.Server{Handler: h}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		if host, _, _ := net.SplitHostPort(addr); !isUp(host) {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		select {
		case l.conns <- far:
			return near, nil
		case <-l.closed:
			return nil, net.ErrClosed
		}
	}
	return &http.Transport{DialContext: dial, DialTLSContext: dial, DisableKeepAlives: true, ExpectContinueTimeout: time.Minute}
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
