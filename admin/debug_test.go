package admin_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/rafttest"
)

func refusing(refuses func(*http.Request) bool) admin.Option {
	return admin.WithAuthorize(func(r *http.Request) error {
		if refuses(r) {
			return errors.New("not for you")
		}
		return nil
	})
}

func TestDebugRoutesAreRefusedWhereverABackupIs(t *testing.T) {
	guards := map[string][]admin.Option{
		"by default":    nil,
		"by password":   {admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword })},
		"by host":       {anybody, admin.WithHosts()},
		"by origin":     {anybody},
		"by method":     {refusing(func(r *http.Request) bool { return r.Method == http.MethodPost })},
		"by path":       {refusing(func(r *http.Request) bool { return r.URL.Path == "/backup" })},
		"by whole path": {refusing(func(r *http.Request) bool { return r.RequestURI == "/raft/backup" })},
		"by group":      {refusing(func(r *http.Request) bool { return r.URL.Query().Get("group") != "a" })},
	}
	withHosts(t, func(t *testing.T, c hosts) {
		for name, opts := range guards {
			for _, h := range []http.Handler{admin.Handler(c.Member("n1", "a"), opts...), admin.HostHandler(c.Hosts["n1"], opts...)} {
				status := func(request string) int {
					r, w := requestOf(request, nil), httptest.NewRecorder()
					if name == "by origin" {
						r.Header.Set("Sec-Fetch-Site", "cross-site")
					}
					http.StripPrefix("/raft", h).ServeHTTP(w, r)
					return w.Code
				}
				refusal := status("POST /raft/backup")
				require.Contains(t, []int{401, 403}, refusal, name)
				for _, path := range []string{"pprof/goroutine?debug=2", "pprof/heap", "pprof/profile", "metrics", "metrics?group=a"} {
					require.Equal(t, refusal, status("POST /raft/debug/"+path), "%s: %s", name, path)
					require.GreaterOrEqual(t, status("GET /raft/debug/"+path), 400, "%s: %s", name, path)
				}
			}
		}
	})
}

func TestProfiles(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		require.Contains(t, c.ask(200, "POST /debug/pprof/goroutine?debug=2", anybody).Body.String(), "TestProfiles")
		require.True(t, bytes.HasPrefix(c.ask(200, "POST /debug/pprof/heap", anybody).Body.Bytes(), []byte{0x1f, 0x8b}))
		require.Contains(t, c.ask(404, "POST /debug/pprof/cmdline", anybody).body["error"], "heap")
		for _, path := range []string{"heap?seconds=1", "heap?debug=3", "profile?seconds=0", "profile?seconds=601", "heap?group=a"} {
			require.Equal(t, "no", c.ask(400, "POST /debug/pprof/"+path, anybody).body["changed"])
		}
	})
}

func TestOneCPUProfileAtATime(t *testing.T) {
	if err := pprof.StartCPUProfile(io.Discard); err == nil { // go test -cpuprofile has started one
		defer pprof.StopCPUProfile()
	}
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		require.Equal(t, 409, send(t, g.Node("n1"), "POST /debug/pprof/profile", nil, anybody).Code)
	})
}

func TestDebugMetrics(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		body := send(t, g.Node(g.Leader()), "POST /debug/metrics", nil, anybody).body
		require.Positive(t, body["raft"].(map[string]any)["AppliedBytes"])
		require.Positive(t, body["runtime"].(map[string]any)["/sched/goroutines:goroutines"])
		require.True(t, strings.Contains(body["go"].(string), "go1."))
	})
}

func TestNothingIsOnTheDefaultMux(t *testing.T) {
	for _, path := range []string{"/debug/pprof/", "/debug/pprof/heap", "/debug/metrics", "/debug/vars"} {
		_, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil))
		require.Empty(t, pattern)
	}
}
