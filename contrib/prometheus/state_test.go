package prometheus_test

import (
	"context"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// measuredStore is a store in memory that reports fixed statistics.
type measuredStore struct{ kv.Files }

func (measuredStore) Stats() kv.Stats { return kv.Stats{FileBytes: 4096, CacheHits: 9, CacheMisses: 1} }

func (s measuredStore) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	o.Opened(s)
	return new(kvtest.Disk).OpenStore(ctx, o)
}

func TestScrapeOfAMemberOnDisk(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	defer server.Close()
	start(t, registry, "memory", "n1")
	require.NotContains(t, scrape(t, server.URL), "jraft_state_bytes")

	network := transport.NewNetwork(1).Transport("n1:1")
	defer network.Close()
	n, err := node.Start(node.Options{
		ID: "n1", Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Dir: t.TempDir(), Transport: network, Logger: logtest.Logger(t),
		StateMachine: typed.New[struct{ Items typed.Map[int, int] }]().NewMachine(), State: measuredStore{},
	})
	require.NoError(t, err)
	defer n.Stop(context.Background())
	require.NoError(t, registry.Register(raftprom.NewCollector(n)))

	s := scrape(t, server.URL)
	require.EqualValues(t, 4096, s.sum(t, "jraft_state_bytes"))
	require.EqualValues(t, 9, s.sum(t, "jraft_state_cache_hits_total"))
	require.EqualValues(t, 1, s.sum(t, "jraft_state_cache_misses_total"))
}
