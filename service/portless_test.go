package service

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func isListening(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	return err == nil && conn.Close() == nil
}

func awaitInStatus(t *testing.T, url, text string) {
	t.Helper()
	launch.Await(t, "the status has "+text, func() error {
		if a := ask("GET", url+"/raft/status"); !strings.Contains(a.body, text) {
			return errors.New(a.body)
		}
		return nil
	})
}

func TestRaftPortNeedsSeedsPeersOrTLS(t *testing.T) {
	slow.Test(t)
	for name, change := range map[string]func(*Config){
		"nothing": func(*Config) {},
		"seeds":   func(c *Config) { c.Autopilot.Seeds = []string{c.Addr} },
		"peers":   func(c *Config) { c.Node.Peers = []raft.Peer{{ID: "n1", Addr: c.Addr}} },
		"joining": func(c *Config) { c.Node.Bootstrap = node.BootstrapNever },
		"TLS": func(c *Config) {
			c.TLS, c.PlainHTTP = t.TempDir(), true
			certify(t, c.TLS, certstest.Authority(t, nil, 365*certstest.Day), "n1")
		},
	} {
		c := onLoopback(t, "--id=n1", "--cluster=c")
		change(c)
		_, stop := runBank(t, c)
		require.Equal(t, name != "nothing", isListening(c.Addr), name)
		stop()
	}
}

func TestClusterOfOneOpensNoRaftPort(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c := onLoopback(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- RunCluster(ctx, c, bank, func(*cluster.Cluster, *http.ServeMux) {}) }()
	defer func() { cancel(); require.NoError(t, <-ended) }()

	awaitStatus(t, 200, "http://"+c.HTTP+"/raft/readyz")
	require.Equal(t, 200, ask("POST", "http://"+c.HTTP+"/raft/cluster/create?name=a").status)
	require.False(t, isListening(c.Addr))
}

func TestGroupOfOneGrowsOnlyWithSeeds(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	first, second := onLoopback(t, "--id=n1", "--election-timeout=200ms"), onLoopback(t, "--id=n2", "--election-timeout=200ms")
	seeds := []string{first.Addr}
	first.Addr = strings.Replace(first.Addr, "127.0.0.1", "localhost", 1)
	url, stop := runBank(t, first)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, "5", ask("POST", url+"/deposit/5").body)
	require.Contains(t, ask("GET", url+"/raft/members").body, seeds[0], "the address that a listener would have")
	require.Contains(t, ask("POST", url+"/raft/members?learner=n2="+second.Addr).body, "restart it with --seeds")

	stop()
	first.Autopilot.Seeds, second.Autopilot.Seeds = seeds, seeds
	_, stop = runBank(t, first)
	joined, _ := runBank(t, second)
	awaitStatus(t, 200, joined+"/raft/readyz")
	require.Equal(t, "6", ask("POST", joined+"/deposit/1").body)

	// Without its seeds, the first member says why it misses the second.
	stop()
	first.Autopilot.Seeds = nil
	runBank(t, first)
	awaitInStatus(t, url, "restart it with --seeds")
}
