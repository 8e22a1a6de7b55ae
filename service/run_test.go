package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type account struct{ Balance int }

var (
	errFrozen = Error(http.StatusLocked, "the account is frozen")

	bank    = typed.New[account](typed.Errors(errFrozen))
	deposit = typed.Command(bank, "deposit", func(a *account, _ raft.Entry, sum int) (int, error) {
		switch {
		case sum == 0:
			return 0, errFrozen
		case a.Balance+sum < 0:
			return 0, errors.New("not enough money")
		}
		a.Balance += sum
		return a.Balance, nil
	})
	auditBank = typed.Command(bank, "audit",
		func(a *account, _ raft.Entry, _ struct{}) (int, error) { return a.Balance, nil }, typed.Since(1))
)

func bankRoutes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /deposit/{sum}", func(w http.ResponseWriter, r *http.Request) {
		sum, _ := strconv.Atoi(r.PathValue("sum"))
		balance, err := deposit.Do(r.Context(), n, sum, typed.Key(r.FormValue("key")))
		Reply(w, balance, err)
	})
	mux.HandleFunc("GET /audit", func(w http.ResponseWriter, r *http.Request) {
		balance, err := auditBank.Do(r.Context(), n, struct{}{})
		Reply(w, balance, err)
	})
}

// onLoopback returns a configuration with free ports and an empty directory, whose admin routes need no password.
func onLoopback(t *testing.T, args ...string) *Config {
	c := parse(t, append([]string{"--addr", launch.Addr(t), "--http", launch.Addr(t),
		"--dir", t.TempDir(), "--request-timeout=1m"}, args...)...)
	c.Node.Logger, c.Authorize = quiet, launch.AllowAll
	return c
}

// runBank runs a member until stop is called, or the test ends.
func runBank(t *testing.T, c *Config) (url string, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, c, bank, bankRoutes) }()
	stop = sync.OnceFunc(func() { cancel(); require.NoError(t, <-ended) })
	t.Cleanup(stop)
	url = "http://" + c.HTTP
	awaitStatus(t, 200, url+"/raft/status")
	return url, stop
}

func TestAGroupOfOne(t *testing.T) {
	t.Parallel()
	c := onLoopback(t, "--hold-version=0")
	url, stop := runBank(t, c)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, answer{status: 200, body: "5"}, ask("POST", url+"/deposit/5?key=a"))
	require.Equal(t, answer{status: 423, body: `{"error":"the account is frozen"}`},
		ask("POST", url+"/deposit/0"))
	require.Equal(t, answer{status: 409, body: `{"error":"not enough money"}`},
		ask("POST", url+"/deposit/-6"))
	reused := ask("POST", url+"/deposit/6?key=a")
	require.Equal(t, 422, reused.status)
	require.NotContains(t, reused.body, "safe to retry")
	require.Equal(t, 501, ask("GET", url+"/audit").status)
	require.Equal(t, 200, ask("POST", url+"/raft/snapshot").status)

	stop()
	c.holdVersion = nil
	runBank(t, c)
	awaitStatus(t, 200, url+"/audit")
	require.Equal(t, "5", ask("POST", url+"/deposit/5?key=a").body)
	require.Equal(t, "5", ask("GET", url+"/audit").body)
}

func TestSeedsWaitForTheBootstrap(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c := onLoopback(t, "--id=n1", "--cluster=c", "--voters=1", "--election-timeout=200ms",
		"--tls", t.TempDir(), "--plain-http")
	certify(t, c.TLS, certstest.Authority(t, nil, 365*certstest.Day), "n1")
	c.Autopilot.Seeds = []string{c.Addr}
	url, stop := runBank(t, c)
	require.Equal(t, 200, ask("GET", url+"/raft/healthz").status)
	require.Equal(t, 503, ask("GET", url+"/raft/readyz").status)
	require.Contains(t, ask("POST", url+"/deposit/1").body, `"changed":"no"`)
	stop() // which is graceful also now

	runBank(t, c)
	require.Equal(t, 200, ask("POST", url+"/raft/bootstrap").status)
	awaitStatus(t, 200, url+"/raft/readyz")
	launch.Await(t, "the label is replicated", func() error {
		want := fmt.Sprintf("%q: %q", admin.URLLabel, url+"/raft")
		if a := ask("GET", url+"/raft/status"); !strings.Contains(a.body, want) {
			return errors.New(a.body)
		}
		return nil
	})
}

// fragile is a state machine that no command suits.
type fragile struct{}

func (fragile) Apply(raft.Entry) any             { panic("as told\nby a client") }
func (fragile) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (fragile) Restore(fsm.SnapshotReader) error { return nil }

func TestAFailedMemberEndsRunAndFreesEverything(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c := onLoopback(t, "--drain=1h")
	for range 2 { // the second time on the same ports and directory
		err := RunMachine(t.Context(), c, fragile{}, func(n *node.Node, _ *http.ServeMux) {
			_, _ = n.Apply(t.Context(), []byte("anything"))
		})
		require.ErrorContains(t, err, `as told\nby a client`)
	}
}

func TestAdminURLLabelHasTheReachableAddress(t *testing.T) {
	label := func(args ...string) string {
		c := parse(t, args...)
		c.Node.ID = "n1"
		c.addURLLabel(&Server{url: url.URL{Scheme: "https", Host: c.httpHost() + ":80", Path: adminPath}})
		return c.Node.Labels[admin.URLLabel]
	}
	require.Equal(t, "https://127.0.0.1:80/raft", label())
	require.Equal(t, "https://a.example:80/raft", label("--addr=a.example:1", "--http=:80"))
	require.Equal(t, "https://b.example:80/raft", label("--addr=a.example:1", "--http=b.example:80"))
	require.Equal(t, "https://c.example", label("--label=admin-url=https://c.example"))
	require.Empty(t, label("--addr=a.example:1"), "other machines can't reach loopback")
	require.Empty(t, label("--label=long="+strings.Repeat("x", 500)), "the program's labels go first")
}
