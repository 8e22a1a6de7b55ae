package admin_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
)

// adminLines collects the lines that package admin logs.
type adminLines struct {
	mu   sync.Mutex
	list []string
}

func (l *adminLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Contains(line, []byte("admin: ")) {
		l.list = append(l.list, string(line))
	}
	return len(line), nil
}

func TestDownloadsAndRefusalsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines adminLines
		logger := slog.New(slog.NewTextHandler(&lines, nil))
		g := rafttest.New(t, 1, newText, rafttest.WithOptions(func(o *node.Options) { o.Logger = logger }))
		host, err := node.NewHost(node.HostOptions{
			ID: "n1", Cluster: "shop", Dir: t.TempDir(), Transport: transport.NewNetwork(1).Transport("n1:1"), Logger: logger,
		})
		require.NoError(t, err)
		defer host.Stop(t.Context())
		guard := admin.WithAuthorize(func(r *http.Request) error {
			if given := r.Header.Get("Authorization"); given != "right-secret" {
				return fmt.Errorf("%w: %s", admin.ErrPassword, given)
			}
			return nil
		})

		for _, h := range []http.Handler{admin.Handler(g.Node(g.Leader()), guard), admin.HostHandler(host, guard)} {
			logOf := func(requests int, method, target, password string, code int) []string {
				lines.list = nil
				for range requests {
					w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
					r.Header.Set("Authorization", password)
					h.ServeHTTP(w, r)
					require.Equal(t, code, w.Code)
				}
				require.NotContains(t, strings.Join(lines.list, ""), "secret")
				return lines.list
			}
			require.Empty(t, logOf(1, "GET", "/status", "right-secret", 200))
			downloads := logOf(30, "POST", "/backup", "right-secret", 200)
			require.Len(t, downloads, 30)
			require.Regexp(t, "download of a backup.* peer=n1 client=192.0.2.1:", downloads[0])

			require.Len(t, logOf(100, "POST", "/backup?token=secret", "wrong-secret", 401), 5)
			time.Sleep(time.Minute)
			require.Contains(t, logOf(1, "GET", "/status", "", 401)[0], `request="GET /status" has_authorization=false unlogged=95`)
		}
	})
}

func TestRoutesCanBeMountedWithoutAMember(t *testing.T) {
	require.NotNil(t, admin.Handler(nil))
	require.NotNil(t, admin.PilotHandler(nil))
}
