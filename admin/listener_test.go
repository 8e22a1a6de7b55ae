package admin_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// listening is a transport whose listener can fail.
type listening struct {
	transport.Transport
	gone atomic.Bool
}

func (l *listening) ListenerError() error {
	if l.gone.Load() {
		return net.ErrClosed
	}
	return nil
}

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(""), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

func TestListenerThatIsGoneFailsHealthz(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := &listening{Transport: transport.NewNetwork(1).Transport("n1:1")}
		defer tr.Close()
		host, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: tr,
			Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer host.Stop(context.Background())
		n, err := host.Start(node.Options{Group: "g", StateMachine: stateless{},
			Bootstrap: node.BootstrapIfEmpty, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}})
		require.NoError(t, err)
		probe := func(code int, text string) {
			for _, h := range []http.Handler{admin.Handler(n), admin.HostHandler(host)} {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
				require.Equal(t, code, w.Code)
				require.Contains(t, w.Body.String(), text)
			}
		}
		_, err = n.Read(t.Context())
		require.NoError(t, err)
		probe(200, "true")

		tr.gone.Store(true)
		probe(503, net.ErrClosed.Error())
		require.Equal(t, "no-listener", n.Health().Problems[0].Kind)
		require.Equal(t, "no-listener", host.Health().Problems[0].Kind)
		require.NoError(t, n.Err(), "the connections that it has still serve")
	})
}
