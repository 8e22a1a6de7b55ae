package main

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type stateless struct{}

func (*stateless) Apply(raft.Entry) any             { return nil }
func (*stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (*stateless) Restore(fsm.SnapshotReader) error { return nil }

// fleet runs machines in virtual time. It is also the HTTP transport that reaches them.
type fleet struct {
	t        *testing.T
	dir      string
	network  *transport.Network
	restarts sync.WaitGroup
	// onCreate is called while a machine is created.
	onCreate func()

	mu      sync.Mutex
	nodes   map[raft.PeerID]*node.Node
	links   map[raft.PeerID]transport.Transport
	history []string
}

func peerOf(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":7000"} }

func withFleet(t *testing.T, test func(context.Context, *fleet, *admin.Client)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t, dir: t.TempDir(), network: transport.NewNetwork(1), onCreate: func() {},
			nodes: map[raft.PeerID]*node.Node{}, links: map[raft.PeerID]transport.Transport{}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			f.start(id, node.BootstrapIfEmpty)
		}
		c := &admin.Client{Addrs: []string{"https://n3"}, Transport: f}
		require.NoError(t, c.WaitHealthy(ctx, 1))
		test(ctx, f, c)
	})
}

func (f *fleet) start(id raft.PeerID, bootstrap node.BootstrapMode) {
	link := f.network.Transport(peerOf(id).Addr)
	n, err := node.Start(node.Options{
		ID: id, Dir: filepath.Join(f.dir, string(id)), Peers: []raft.Peer{peerOf("n1"), peerOf("n2"), peerOf("n3")},
		Bootstrap: bootstrap, StateMachine: &stateless{}, Transport: link, Logger: logtest.Logger(f.t),
		Labels: map[string]string{admin.URLLabel: "https://" + string(id)}, ElectionTimeout: 10 * time.Second,
	})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { f.stop(id) })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[id], f.links[id] = n, link
	f.history = append(f.history, "+"+string(id))
}

func (f *fleet) stop(id raft.PeerID) {
	f.mu.Lock()
	n, link := f.nodes[id], f.links[id]
	delete(f.nodes, id)
	f.history = append(f.history, "-"+string(id))
	f.mu.Unlock()
	if n != nil {
		require.NoError(f.t, errors.Join(n.Stop(context.Background()), link.Close()))
	}
}

func (f *fleet) create(context.Context, []admin.Member) (raft.Peer, error) {
	f.onCreate()
	f.start("n4", node.BootstrapNever)
	return peerOf("n4"), nil
}

func (f *fleet) delete(_ context.Context, id raft.PeerID) error {
	f.stop(id)
	return nil
}

// restart returns long before the member runs again, as a platform may.
func (f *fleet) restart(_ context.Context, id raft.PeerID) error {
	f.stop(id)
	f.restarts.Go(func() {
		time.Sleep(15 * time.Second)
		f.start(id, node.BootstrapNever)
	})
	return nil
}

func (f *fleet) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	n := f.nodes[raft.PeerID(r.Host)]
	f.mu.Unlock()
	if n == nil {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	admin.Handler(n, admin.WithAuthorize(func(*http.Request) error { return nil })).ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

// events returns the starts and stops after those of the first members.
func (f *fleet) events() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.history[3:], " ")
}

func TestReplacesADeadVoterAndRestartsAll(t *testing.T) {
	withFleet(t, func(ctx context.Context, f *fleet, c *admin.Client) {
		f.stop("n3")
		time.Sleep(9 * time.Minute)
		require.NoError(f.t, replaceDeadVoter(ctx, c, f))
		require.Equal(f.t, "-n3", f.events())

		time.Sleep(2 * time.Minute)
		require.NoError(f.t, replaceDeadVoter(ctx, c, f))
		require.Equal(f.t, "-n3 +n4 -n3", f.events())

		require.NoError(f.t, restartAll(ctx, c, f))
		require.Equal(f.t, "-n3 +n4 -n3 -n1 +n1 -n2 +n2 -n4 +n4", f.events())
		f.restarts.Wait()
	})
}

func TestYieldsToAnotherOperator(t *testing.T) {
	withFleet(t, func(ctx context.Context, f *fleet, c *admin.Client) {
		f.stop("n3")
		time.Sleep(11 * time.Minute)
		f.onCreate = func() { require.NoError(f.t, c.ChangePeers(ctx, node.Demote("n3"))) }

		require.ErrorIs(f.t, replaceDeadVoter(ctx, c, f), raft.ErrConfigurationStale)
		require.Equal(f.t, "-n3 +n4 -n4", f.events())
	})
}

func TestClientTrustsTheAuthorityAndSendsThePassword(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "Bearer secret", r.Header.Get("Authorization"))
		fmt.Fprint(w, `{"id": "n1", "role": "leader", "leader": "n1"}`)
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))

	c, err := newClient([]string{server.URL}, ca, "secret")
	require.NoError(t, err)
	s, err := c.Status(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, "n1", s.Leader)
}

func TestScriptGetsTheVotersAndNamesTheNewMember(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script needs a POSIX shell")
	}
	file := filepath.Join(t.TempDir(), "machines.sh")
	require.NoError(t, os.WriteFile(file, []byte("#!/bin/sh\n[ \"$*\" = 'create n1=n1:7000' ] && echo n4=n4:7000\n"), 0o700))

	peer, err := script(file).create(t.Context(), []admin.Member{{Peer: peerOf("n1")}, {Peer: peerOf("n2"), Learner: true}})
	require.NoError(t, err)
	require.Equal(t, peerOf("n4"), peer)
	require.ErrorContains(t, script(file).restart(t.Context(), "n1"), "restart n1: exit status 1")
}
