package service

import (
	"context"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestRememberCommitReachesTheGroupsOfACluster(t *testing.T) {
	require.False(t, parse(t).Node.RememberCommit)
	keep := func(*node.HostOptions, *cluster.Options) {}
	replace := func(_ *node.HostOptions, o *cluster.Options) { o.Configure = func(string, *node.Options) {} }
	for _, adjust := range []func(*node.HostOptions, *cluster.Options){keep, replace} {
		_, opts := parse(t, "--remember-commit", "--seeds", "n1:1").adjustedOptions(adjust)
		o := node.Options{StateMachine: bank.NewMachine()}
		opts.Configure("acme", &o)
		require.True(t, o.RememberCommit)
	}
}

func TestRememberCommitServesStaleQueriesWhileUnready(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	app := typed.New[account]()
	set := typed.Command(app, "set", func(a *account, _ raft.Entry, sum int) (int, error) {
		a.Balance = sum
		return sum, nil
	})
	get := typed.Query(app, "get", func(a *account, _ struct{}) (int, error) { return a.Balance, nil })
	routes := func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
			sum, err := set.Do(r.Context(), n, 7, typed.Key("once"))
			Reply(w, sum, err)
		})
		mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
			sum, err := get.Do(r.Context(), n, struct{}{}, node.Mode(node.Stale))
			Reply(w, sum, err)
		})
	}
	a, b := onLoopback(t, "--id=a", "--remember-commit"), onLoopback(t, "--id=b")
	run := func(c *Config) (stop func()) {
		c.Autopilot.Seeds, c.Autopilot.Expect, c.Node.Bootstrap = []string{a.Addr, b.Addr}, 2, node.BootstrapIfEmpty
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, c, app, routes) }()
		stop = sync.OnceFunc(func() { cancel(); require.NoError(t, <-ended) })
		t.Cleanup(stop)
		return stop
	}
	url, stopA, stopB := "http://"+a.HTTP, run(a), run(b)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, "7", ask("POST", url).body)
	stopA()
	stopB()

	run(a)
	awaitStatus(t, 200, url)
	require.Equal(t, "7", ask("GET", url).body)
	require.Equal(t, 503, ask("GET", url+"/raft/readyz").status)
}
