package admin_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

var oddGroups = []raft.GroupID{".", "..", "A", "a", "ab"}

// hosts is three Hosts in virtual time. The state of each group is its id, and n1 leads them all.
type hosts struct {
	*hosttest.Cluster
	t *testing.T
}

func newHosts(t *testing.T) hosts {
	c := hosts{hosttest.New(t, "n1", "n2", "n3"), t}
	for _, g := range oddGroups {
		c.Found(g, "n1", "n2", "n3")
		c.Apply("n1", g, string(g))
		c.ask(200, "POST /transfer?to=n1&group="+string(g), anybody)
	}
	time.Sleep(10 * time.Second)
	return c
}

func withHosts(t *testing.T, test func(*testing.T, hosts)) {
	synctest.Test(t, func(t *testing.T) { test(t, newHosts(t)) })
}

// ask sends a request to n1.
func (c hosts) ask(code int, request string, opts ...admin.Option) response {
	c.t.Helper()
	return c.serve(code, requestOf(request, nil), opts...)
}

func requestOf(request string, body io.Reader) *http.Request {
	method, target, _ := strings.Cut(request, " ")
	return httptest.NewRequest(method, target, body)
}

func (c hosts) serve(code int, r *http.Request, opts ...admin.Option) response {
	c.t.Helper()
	out := response{ResponseRecorder: httptest.NewRecorder()}
	admin.HostHandler(c.Hosts["n1"], opts...).ServeHTTP(out, r)
	require.Equal(c.t, code, out.Code, "%s %s: %.2000s", r.Method, r.URL, out.Body)
	_ = json.Unmarshal(out.Body.Bytes(), &out.body) // pages and backups are no JSON
	return out
}

func (c hosts) list(query string) string {
	c.t.Helper()
	r, text := c.ask(200, "GET /groups?"+query), ""
	for _, g := range r.body["groups"].([]any) {
		text += fmt.Sprint(g.(map[string]any)["group"], " ")
	}
	if next, more := r.body["next"]; more {
		text += fmt.Sprint("(next ", next, ") ")
	}
	return fmt.Sprint(text, "of ", r.body["total"])
}

func TestHostRoutesByGroup(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		for _, g := range oddGroups {
			require.EqualValues(t, g, c.ask(200, "GET /status?group="+string(g)).body["group"])
		}
		c.ask(200, "POST /members?group=..&demote=n3", anybody)
		require.Contains(t, members(c.ask(200, "GET /members?group=..")), "n3 learner")
		require.Equal(t, threeVoters, members(c.ask(200, "GET /members?group=.")))
		c.ask(200, "GET /readyz?group=a")
		require.Contains(t, c.ask(200, "GET /").Body.String(), "host.js")
		require.Contains(t, c.ask(200, "GET /?group=..").Body.String(), "page.js")

		require.Contains(t, c.ask(404, "GET /status?group=b").body["error"], `has no group "b"`)
		require.Contains(t, c.ask(400, "POST /transfer", anybody).body["error"], "?group=ID")
		// None of these may be taken for the whole Host.
		for _, query := range []string{"group=", "group=a/b", "group=a&group=A", "group=a;", "grop=a"} {
			require.Equal(t, "no", c.ask(400, "POST /backup?"+query, anybody).body["changed"])
		}
		for _, request := range []string{"POST /backup", "POST /snapshot?group=A"} {
			r := requestOf(request, strings.NewReader("group=a"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			c.serve(400, r, anybody)
		}
	})
}

func TestBrowserGetsThePageOfAMissingGroup(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		require.Contains(t, c.ask(404, "GET /?group=b").body["error"], `has no group "b"`)
		r := requestOf("GET /?group=b", nil)
		r.Header.Set("Accept", "text/html,*/*")
		require.Contains(t, c.serve(200, r).Body.String(), "page.js")
		c.serve(401, r, admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword }))
	})
}

func TestSingleMemberAcceptsItsOwnGroup(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node("n1")
		own := string(n.Status().Group)
		require.Equal(t, 200, send(t, n, "POST /snapshot?group="+own, nil, anybody).Code)
		require.Equal(t, 400, send(t, n, "POST /snapshot?group=other", nil, anybody).Code)
	})
}

func TestHostHasTheSameGuards(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		nobody := admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword })
		for _, query := range []string{"", "?group=a", "?group=unknown"} {
			for _, path := range []string{"", "status", "members", "groups", "host.js"} {
				c.ask(401, "GET /"+path+query, nobody)
				c.ask(403, "GET /"+path+query, admin.WithHosts("other.test"))
			}
			for path := range strings.FieldsSeq("members transfer snapshot verify backup restore") {
				c.ask(403, "POST /"+path+query)
				c.ask(401, "POST /"+path+query, nobody)
				r := requestOf("POST /"+path+query, nil)
				r.Header.Set("Sec-Fetch-Site", "cross-site")
				c.serve(403, r, anybody)
			}
		}
		c.ask(200, "GET /healthz", nobody)
		c.ask(200, "GET /readyz", nobody)
		c.ask(503, "GET /readyz", admin.WithReady(func() error { return errors.New("stopping") }))
	})
}

func TestListOfGroups(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		c.Found("solo", "n1")
		c.ask(200, "POST /transfer?group=ab&to=n2", anybody)
		require.NoError(t, c.Member("n1", "A").Stop(t.Context()))
		time.Sleep(10 * time.Second)
		for query, want := range map[string]string{
			"":                         ". .. A a ab solo of 6",
			"limit=3":                  ". .. A (next A) of 6",
			"limit=3&after=A":          "a ab solo of 6",
			"prefix=a&brief=true":      "a ab of 2",
			"leader=n2":                "ab of 1",
			"member=n3&after=..":       "a ab of 4",
			"state=unstarted,degraded": "A of 1",
			"prefix=z":                 "of 0",
		} {
			require.Equal(t, want, c.list(query), query)
		}
		for query := range strings.FieldsSeq("limit=0 limit=x state=fine stat=ok leader= brief=x %") {
			c.ask(400, "GET /groups?"+query)
		}
		require.Contains(t, c.ask(503, "GET /status?group=A").body["error"], "not started")
	})
}

func TestHostHealthReport(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		later := func() node.HostHealth {
			time.Sleep(15 * time.Second)
			return c.Hosts["n1"].Health()
		}
		v := later()
		require.True(t, v.OK() && v.Ready && v.Spare == 1, "%+v", v)
		require.Equal(t, -1, c.Hosts["n2"].Health().Spare)

		c.Stop("n3")
		v = later()
		require.True(t, !v.OK() && v.CanCommit && v.Ready && v.Spare == 0, "%+v", v)
		require.Contains(t, v.Problems[0].String(), "5 groups (., .., A, a, ab): n3: not heard")
		c.Start("n3")
		v = later()
		require.True(t, v.OK(), "%+v", v)

		// One failed group does not take the process out of service.
		_, err := c.Member("n1", "a").Apply(t.Context(), []byte("panic"))
		require.Error(t, err)
		require.False(t, later().CanCommit)
		require.Equal(t, "a of 1", c.list("state=unavailable"))
		require.Equal(t, 1, c.Hosts["n1"].Status().Failed)
		c.ask(200, "GET /healthz")
		c.ask(200, "GET /readyz")
		c.ask(503, "GET /healthz?group=a")

		c.Stop("n2", "n3")
		require.Equal(t, 5, later().Groups[node.GroupUnavailable])
		c.ask(200, "GET /healthz")
		c.ask(503, "GET /readyz")
		c.Stop("n1")
		c.Start("n1")
		c.ask(503, "GET /readyz")
	})
}

func TestStatusRequestsWakeNoGroup(t *testing.T) {
	withHosts(t, func(t *testing.T, c hosts) {
		for path := range strings.FieldsSeq("status readyz groups status?group=a members?group=a") {
			c.ask(200, "GET /"+path)
			c.Hosts["n1"].Metrics()
			time.Sleep(100 * time.Millisecond)
			require.Equal(t, len(oddGroups), c.Hosts["n1"].Status().Sleeping, path)
		}
		require.Zero(t, c.Hosts["n1"].Metrics().Read.Count)

		c.ask(200, "GET /status?group=a&read=true")
		require.EqualValues(t, 1, c.Hosts["n1"].Metrics().Read.Count)
		c.Apply("n1", "a", "wake up")
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, len(oddGroups)-1, c.Hosts["n1"].Status().Sleeping)
	})
}

func TestHostBackupAndRestore(t *testing.T) {
	slow.Test(t)
	withHosts(t, func(t *testing.T, old hosts) {
		large := strings.Repeat("x", 600<<10) // two of them are streamed, and not held in memory
		old.Apply("n2", "a", large)
		old.Apply("n2", "a", large)
		old.Apply("n2", "..", " old")
		old.Found("unused", "n1")
		backup := old.ask(200, "POST /backup", anybody).Body.Bytes()
		require.NoError(t, old.Member("n1", "A").Stop(t.Context()))
		require.Contains(t, old.ask(503, "POST /backup", anybody).body["error"], "not run group A")

		c := newHosts(t)
		restore := func(code int, file []byte) map[string]any {
			return c.serve(code, requestOf("POST /restore", bytes.NewReader(file)), anybody).body
		}
		require.Contains(t, restore(503, backup)["error"], "not run group unused")
		require.Equal(t, "..", c.State("n3", ".."))
		c.Found("unused", "n1")
		require.Equal(t, "no", restore(400, backup[:1100])["changed"])
		require.Equal(t, "maybe", restore(400, backup[:len(backup)/2])["changed"])
		restore(200, backup)
		require.Equal(t, ".. old", c.State("n3", ".."))
		require.Len(t, c.State("n3", "a"), 1+2*len(large))
		require.Equal(t, "A", c.State("n3", "A"))
	})
}
