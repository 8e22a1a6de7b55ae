package admin_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestAPanicsTextNeedsThePassword(t *testing.T) {
	const secret = "as told"
	synctest.Test(t, func(t *testing.T) {
		host := hosttest.New(t, "n1").Hosts["n1"]
		n, err := host.Start(node.Options{Group: "g", StateMachine: newText(), Bootstrap: node.BootstrapIfEmpty,
			Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}}})
		require.NoError(t, err)

		_, first := n.Apply(t.Context(), []byte("panic"))
		<-n.Done()
		_, later := n.Apply(t.Context(), []byte("a"))
		_, read := n.Read(t.Context())
		_, snapshot := n.Snapshot(t.Context())
		for _, err := range []error{first, later, read, snapshot} {
			require.ErrorIs(t, err, raft.ErrFailed)
			require.ErrorContains(t, err, "has panicked")
		}
		require.NotContains(t, errors.Join(first, later, read, snapshot).Error(), secret)
		require.ErrorContains(t, n.Err(), secret)

		nobody := admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword })
		for _, h := range []http.Handler{admin.Handler(n, nobody), admin.HostHandler(host, nobody)} {
			for _, path := range []string{"/healthz", "/readyz", "/status", "/healthz?group=g", "/readyz?group=g", "/status?group=g"} {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
				require.NotContains(t, w.Body.String(), secret, path)
			}
		}
		require.Contains(t, send(t, n, "GET /status", nil, anybody).Body.String(), secret)
	})
}
