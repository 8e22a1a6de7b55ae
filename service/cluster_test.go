package service

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func accountRoutes(c *cluster.Cluster, mux *http.ServeMux) {
	mux.HandleFunc("PUT /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		Reply(w, "created", c.Create(r.Context(), r.PathValue("name")))
	})
	mux.HandleFunc("POST /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		balance, err := deposit.Do(r.Context(), c.Group(r.PathValue("name")), 5,
			typed.Key(r.FormValue("key")))
		Reply(w, balance, err)
	})
	mux.HandleFunc("GET /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		balance, err := auditBank.Do(r.Context(), c.Group(r.PathValue("name")), struct{}{})
		Reply(w, balance, err)
	})
}

// runAccounts runs a process with room for one group, until stop is called or the test ends.
func runAccounts(t *testing.T, c *Config) (url string, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- RunCluster(ctx, c, bank, accountRoutes,
			func(h *node.HostOptions, _ *cluster.Options) { h.MaxGroups = 1 })
	}()
	stop = sync.OnceFunc(func() { cancel(); require.NoError(t, <-ended) })
	t.Cleanup(stop)
	url = "http://" + c.HTTP
	awaitStatus(t, 200, url+"/raft/status")
	return url, stop
}

func TestAClusterOfOne(t *testing.T) {
	t.Parallel()
	c := onLoopback(t, "--hold-version=0", "--election-timeout=200ms", "--dead-after=0")
	url, stop := runAccounts(t, c)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, 404, ask("POST", url+"/accounts/ann").status)
	require.Equal(t, 400, ask("PUT", url+"/accounts/a*n").status)
	require.Equal(t, 200, ask("PUT", url+"/accounts/ann").status)
	require.Equal(t, 507, ask("PUT", url+"/accounts/bob").status)
	require.Equal(t, answer{status: 200, body: "5"}, ask("POST", url+"/accounts/ann?key=a"))
	require.Equal(t, 501, ask("GET", url+"/accounts/ann").status)

	stop()
	c.holdVersion = nil
	runAccounts(t, c)
	awaitStatus(t, 200, url+"/accounts/ann")
	require.Equal(t, "5", ask("POST", url+"/accounts/ann?key=a").body)
}

func TestAClusterWithSeedsWaitsForTheBootstrap(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c := onLoopback(t, "--id=n1", "--voters=1", "--election-timeout=200ms", "--label=zone=east")
	c.Autopilot.Seeds, c.RequestTimeout = []string{c.Addr}, 2*time.Second // enough to bootstrap
	url, stop := runAccounts(t, c)
	require.Equal(t, 200, ask("GET", url+"/raft/healthz").status)
	require.Contains(t, ask("PUT", url+"/accounts/ann").body, `"changed":"no"`)
	require.Equal(t, 503, ask("GET", url+"/raft/readyz").status)
	stop() // which is graceful also now

	runAccounts(t, c)
	require.Equal(t, 200, ask("POST", url+"/raft/directory/bootstrap").status)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Contains(t, ask("GET", url+"/raft/cluster").body, `"zone": "east"`)
}

// Each of these is refused before a port is opened.
func TestClusterRefusesUnsupportedSettings(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"without TLS":   func(c *Config) { c.Autopilot.Seeds = []string{"a.invalid:1"} },
		"needs --id":    func(c *Config) { c.Autopilot.Seeds = []string{c.Addr} },
		"needs --seeds": func(c *Config) { c.Node.Bootstrap = node.BootstrapIfEmpty },
		"leave Group":   func(c *Config) { c.Node.Peers = []raft.Peer{{ID: "n1", Addr: c.Addr}} },
	} {
		c := onLoopback(t)
		change(c)
		require.ErrorContains(t, RunCluster(t.Context(), c, bank, accountRoutes), want)
	}
}

func TestTheOptionsOfAGroupReachEveryReplica(t *testing.T) {
	c := parse(t, "--seeds=127.0.0.1:1", "--id=n1", "--dir=d", "--verify=1h", "--dead-after=0")
	_, opts := c.clusterOptions()
	o := node.Options{Group: "g"}
	opts.Configure("g", &o)
	require.Equal(t, node.Options{Group: "g", VerifyInterval: time.Hour}, o)
	require.Equal(t, never, opts.DeadAfter)
}

func TestLongAPlainServiceDoesNotLinkTheCluster(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds a program: set JRAFT_LONG=1")
	}
	program := filepath.Join(t.TempDir(), "queue")
	launch.Compile(t, "../examples/queue", program, ".")
	symbols, err := exec.Command("go", "tool", "nm", program).Output()
	require.NoError(t, err)
	require.Contains(t, string(symbols), " T github.com/jraft-go/jraft/service.RunMachine")
	for _, p := range []string{"cluster", "placement", "cluster/internal/rpc",
		"cluster/internal/repair", "internal/operate/directory"} {
		require.NotRegexp(t, ` T github.com/jraft-go/jraft/`+p+`\.[^i]`, string(symbols)) // but init
	}
}
