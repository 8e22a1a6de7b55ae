package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

const (
	goldenBackup = "../../snapshot/testdata/v1/export"
	leaderStatus = `{"id": "n1", "role": "leader", "leader": "n1",
		"members": [{"id": "n1", "addr": "a:1", "role": "voter"}]}`
)

func serve(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func answering(t *testing.T, text string) string {
	return serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) })
}

// clientWith returns the client that a command with these flags would use.
func clientWith(t testing.TB, flags ...string) *client {
	c, cmd := &client{}, &cobra.Command{}
	c.flags(cmd)
	require.NoError(t, cmd.ParseFlags(flags))
	require.NoError(t, c.prepare(cmd))
	return c
}

// requireAllFail runs every online command against an address.
func requireAllFail(t *testing.T, addr string, check func(code int, out string)) {
	dir := t.TempDir()
	for _, args := range [][]string{
		{"members"}, {"add", "n2=a:2"}, {"remove", "n1", "--yes"}, {"promote", "n2"}, {"demote", "n1"},
		{"move", "n1=b:1"}, {"transfer", "n2"}, {"snapshot"}, {"backup", filepath.Join(dir, "b")},
		{"restore", goldenBackup, "--yes"},
	} {
		var out bytes.Buffer
		code := run(t.Context(), append(args, "-a", addr), &out, &out)
		require.NotZero(t, code, "%s: %s", args, &out)
		check(code, out.String())
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestNoRedirectIsFollowed(t *testing.T) {
	target := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("it was followed") })
	for _, code := range []int{301, 302, 303, 307, 308} {
		front := serve(t, http.RedirectHandler(target+"/login?token=secret", code).ServeHTTP)
		requireAllFail(t, front, func(code int, out string) {
			require.Equal(t, exitFailed, code)
			require.Contains(t, out, "redirects to "+target+"/login,")
		})
	}
}

func TestOnlyAMembersAnswerCounts(t *testing.T) {
	page := answering(t, "<!doctype html><title>Sign in</title>")
	requireAllFail(t, page, func(code int, out string) {
		require.Equal(t, exitFailed, code)
		require.Contains(t, out, "web page")
	})
	ctl(t, 0, "transfer", "-a", page, "-a", answering(t, leaderStatus))

	for _, text := range []string{"", "OK", "{}", `{"ok": true}`, leaderStatus[:30]} {
		requireAllFail(t, answering(t, text), func(_ int, out string) {
			require.NotContains(t, out, "was made")
		})
	}
	// The members are as before: a proxy has made a GET of the POST.
	for _, command := range []string{"remove n1 --yes", "add n2=a:2", "demote n1", "move n1=b:1"} {
		args := append(strings.Fields(command), "-a", answering(t, leaderStatus))
		require.Contains(t, ctl(t, exitUnknown, args...), "does not confirm")
	}
}

func TestFailedHandshakeChangesNothing(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	require.Contains(t, ctl(t, exitFailed, "transfer", "-a", untrusted.URL), "certificate")
}

func TestWrongSchemeIsNamed(t *testing.T) {
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	for _, command := range []string{"members", "transfer", "groups", "bootstrap"} {
		out := ctl(t, exitFailed, command, "-a", secure.Listener.Addr().String()+"/raft")
		require.Contains(t, out, "use "+secure.URL+"/raft, and set RAFTCTL_CA", command)
		out = ctl(t, exitFailed, command, "-a", "https://"+plain.Listener.Addr().String())
		require.Contains(t, out, "use http:// instead of https://", command)
	}
}

// freezing is a network in virtual time. The host "frozen" never answers, and "freezes" answers no
// POST.
type freezing struct{ posted []string }

func (f *freezing) RoundTrip(q *http.Request) (*http.Response, error) {
	if q.Method == http.MethodPost {
		f.posted = append(f.posted, q.Host)
	}
	if q.Host == "frozen" || (q.Host == "freezes" && q.Method == http.MethodPost) {
		silent := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, _ := net.Pipe()
			return near, nil
		}}
		return silent.RoundTrip(q)
	}
	w := httptest.NewRecorder()
	fmt.Fprint(w, leaderStatus)
	return w.Result(), nil
}

func TestFrozenMembers(t *testing.T) {
	for _, row := range []struct {
		hosts, posted string
		timeout, took time.Duration
		code          int
	}{
		{hosts: "frozen,up", posted: "up", took: readTime},
		{hosts: "frozen,up", posted: "up", timeout: time.Second, took: time.Second / 2},
		{hosts: "frozen", took: answerTime, code: exitFailed},
		{hosts: "frozen,frozen", timeout: time.Second, took: time.Second, code: exitFailed},
		{hosts: "freezes,up", posted: "freezes", timeout: time.Minute, took: time.Minute + graceTime,
			code: exitUnknown},
	} {
		bubble.Test(t, func(t *testing.T) {
			var network freezing
			c := client{addrs: []string{row.hosts}, timeout: row.timeout}
			require.NoError(t, c.connect())
			c.http.Transport = &network
			ctx, cancel := c.limit(t.Context())
			defer cancel()
			begin, f := time.Now(), &failure{}
			if _, err := c.post(ctx, request{path: "/transfer"}); err != nil {
				require.ErrorAs(t, err, &f)
			}
			require.Equal(t, row.code, f.code, "%+v: %v", row, f)
			require.Equal(t, row.took, time.Since(begin), row)
			require.Equal(t, row.posted, strings.Join(network.posted, ","), row)
		})
	}
}

// startingUp is a network in virtual time. The member on the host "starts" runs from runsAt on, the one on "seeks" finds
// no group, the one on "up" runs, and "down" refuses connections.
type startingUp struct{ runsAt time.Time }

func (s startingUp) RoundTrip(q *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch {
	case q.Host == "down":
		return nil, errors.New("connection refused")
	case q.Host == "up" || (q.Host == "starts" && !time.Now().Before(s.runsAt)):
		fmt.Fprint(w, leaderStatus)
	case q.Method == http.MethodPost:
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"error": "the member does not run yet", "changed": "no"}`)
	default:
		fmt.Fprintf(w, `{"id": "n1", "role": "learner", "starting": true, "seeking": %t}`, q.Host == "seeks")
	}
	return w.Result(), nil
}

func TestRequestWaitsForAStartingMember(t *testing.T) {
	for _, row := range []struct {
		hosts                  string
		startup, timeout, took time.Duration
		refused                bool
	}{
		{hosts: "starts", startup: time.Second, took: time.Second},
		{hosts: "starts,down,seeks", startup: time.Second, took: time.Second},
		{hosts: "starts,up", startup: time.Second},
		{hosts: "seeks,down", refused: true},
		{hosts: "starts", startup: time.Hour, took: answerTime - confirmPause, refused: true},
		{hosts: "starts", startup: time.Hour, timeout: time.Second, took: time.Second - confirmPause, refused: true},
	} {
		bubble.Test(t, func(t *testing.T) {
			begin := time.Now()
			c := client{addrs: []string{row.hosts}, timeout: row.timeout}
			require.NoError(t, c.connect())
			c.http.Transport = startingUp{runsAt: begin.Add(row.startup)}
			ctx, cancel := c.limit(t.Context())
			defer cancel()
			_, err := c.post(ctx, request{path: "/transfer"})
			if row.refused {
				require.ErrorContains(t, err, "the member does not run yet", row)
			} else {
				require.NoError(t, err, row)
			}
			require.Equal(t, row.took, time.Since(begin), row)
		})
	}
}

func TestTimeoutEndsAStalledBackup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	addr := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("timeout") != "" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})
	require.Regexp(t, "--timeout of 200ms has passed|no answer within",
		ctl(t, exitFailed, "backup", "-", "--timeout", "200ms", "-a", addr))
}

func TestPasswordsAreSentAndNotShown(t *testing.T) {
	with := func(password, url string) string {
		return strings.Replace(url, "://", "://me:"+password+"@", 1)
	}
	up := with("secret", serve(t, func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "secret" {
			fmt.Fprint(w, leaderStatus)
		}
	}))
	down := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	both := up + ", " + with("secret", down) + ","
	require.NotContains(t, ctl(t, 0, "members", "-a", both), "secret")
	require.NotContains(t, ctl(t, 0, "members", "-a", both, "--json"), "secret")
	for _, password := range []string{"secret", "secret%", "1/secret", "1#secret", `"secret`} {
		requireAllFail(t, with(password, serve(t, http.NotFound)), func(_ int, out string) {
			require.NotContains(t, out, "secret")
		})
	}
}

func TestHeaderInputForms(t *testing.T) {
	addr := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Basic abcd" {
			fmt.Fprint(w, leaderStatus)
		}
	})
	ctl(t, 0, "transfer", "-a", addr, "--header", "Authorization: Basic ab\ncd\r\n")
	for _, header := range []string{"secret", "Bearer secret:x", "A: secret\x01", ": secret"} {
		require.NotContains(t, ctl(t, exitFailed, "transfer", "-a", addr, "--header", header), "secret")
	}
}
