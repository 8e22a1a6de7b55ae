package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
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
func clientWith(t testing.TB, flags ...string) *remote.Client {
	parsed, cmd := &cli.ClientFlags{}, &cobra.Command{}
	parsed.AddTo(cmd)
	require.NoError(t, cmd.ParseFlags(flags))
	c, err := parsed.Prepare(cmd)
	require.NoError(t, err)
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
			require.Equal(t, cli.ExitFailed, code)
			require.Contains(t, out, "redirects to "+target+"/login,")
		})
	}
}

func TestOnlyAMembersAnswerCounts(t *testing.T) {
	page := answering(t, "<!doctype html><title>Sign in</title>")
	requireAllFail(t, page, func(code int, out string) {
		require.Equal(t, cli.ExitFailed, code)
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
		require.Contains(t, ctl(t, cli.ExitUnknown, args...), "does not confirm")
	}
}

func TestFailedHandshakeChangesNothing(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	require.Contains(t, ctl(t, cli.ExitFailed, "transfer", "-a", untrusted.URL), "certificate")
}

func TestWrongSchemeIsNamed(t *testing.T) {
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	for _, command := range []string{"members", "transfer", "groups", "bootstrap"} {
		out := ctl(t, cli.ExitFailed, command, "-a", secure.Listener.Addr().String()+"/raft")
		require.Contains(t, out, "use "+secure.URL+"/raft, and set RAFTCTL_CA", command)
		out = ctl(t, cli.ExitFailed, command, "-a", "https://"+plain.Listener.Addr().String())
		require.Contains(t, out, "use http:// instead of https://", command)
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
		ctl(t, cli.ExitFailed, "backup", "-", "--timeout", "200ms", "-a", addr))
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
		require.NotContains(t, ctl(t, cli.ExitFailed, "transfer", "-a", addr, "--header", header), "secret")
	}
}
