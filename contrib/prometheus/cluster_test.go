package prometheus_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestMetricsOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, app := transport.NewNetwork(1), typed.New[struct{ Count int }]()
		seeds := []string{"n1:1", "n2:1", "n3:1"}
		var all []*cluster.Cluster
		for _, addr := range seeds {
			o := node.HostOptions{ID: raft.PeerID(addr[:2]), Dir: t.TempDir(),
				Transport: network.Transport(addr), Logger: slog.New(slog.DiscardHandler)}
			c, err := cluster.Start(t.Context(), o, app,
				cluster.Options{Seeds: seeds, Admit: autopilot.AdmitAll})
			require.NoError(t, err)
			t.Cleanup(func() { c.Stop(context.Background()); o.Transport.Close() })
			all = append(all, c)
		}
		collector, registry := raftprom.NewClusterCollector(all[0]), prometheus.NewPedanticRegistry()
		registry.MustRegister(collector, raftprom.NewHostCollector(all[0].Host()))
		scrape := func() samples {
			time.Sleep(10700 * time.Millisecond) // not at the very moment at which leaders are moved
			families, err := registry.Gather()
			require.NoError(t, err)
			s := samples{}
			for _, f := range families {
				s[f.GetName()] = f
			}
			return s
		}

		counts := map[int]bool{}
		for i := range 4 {
			require.NoError(t, all[1].Create(t.Context(), fmt.Sprint("g", i)))
			require.EqualValues(t, i+1, scrape().sum(t, "jraft_cluster_groups", "state", "ok"))
			counts[testutil.CollectAndCount(collector)] = true
		}
		require.Len(t, counts, 1)
		require.EqualValues(t, 1, scrape().sum(t, "jraft_cluster_healthy"))

		require.NoError(t, all[2].Stop(t.Context()))
		s := scrape()
		require.EqualValues(t, 0, s.sum(t, "jraft_cluster_healthy"))
		require.EqualValues(t, 0, s.sum(t, "jraft_cluster_spare_voters"))
		require.EqualValues(t, 1, s.sum(t, "jraft_cluster_processes", "state", "silent"))
		require.EqualValues(t, 1, s.sum(t, "jraft_cluster_finding", "kind", "silent"))
		require.EqualValues(t, 1, s.sum(t, "jraft_cluster_directory_quorum"))

		require.NoError(t, all[1].Stop(t.Context()))
		s = scrape()
		require.EqualValues(t, 0, s.sum(t, "jraft_cluster_directory_quorum"))
		require.EqualValues(t, 4, s.sum(t, "jraft_cluster_groups", "state", "unavailable"))
		found, err := testutil.GatherAndLint(registry)
		require.NoError(t, err)
		require.Empty(t, found)
	})
}
