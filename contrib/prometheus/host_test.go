package prometheus_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/raft"
)

func TestSeriesOfAHostDoNotGrowWithItsGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, "n1")
		collector := raftprom.NewHostCollector(c.Hosts["n1"])
		counts := map[int]bool{}
		for i := range 20 {
			g := raft.GroupID(fmt.Sprint("g", i))
			c.Found(g, "n1")
			c.Apply("n1", g, "command")
			time.Sleep(time.Second)
			counts[testutil.CollectAndCount(collector)] = true
		}
		require.Len(t, counts, 1)

		// Counters keep what ended members have counted, and one group can be watched beside the Host.
		require.NoError(t, c.Hosts["n1"].Remove(t.Context(), "g1"))
		require.NoError(t, c.Member("n1", "g2").Stop(t.Context()))
		_, err := c.Member("n1", "g3").Apply(t.Context(), []byte("panic"))
		require.Error(t, err)
		time.Sleep(time.Second)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(collector, raftprom.NewCollector(c.Member("n1", "g0")))
		found, err := testutil.GatherAndLint(registry)
		require.NoError(t, err)
		require.Empty(t, found)
		families, err := registry.Gather()
		require.NoError(t, err)
		s := samples{}
		for _, f := range families {
			s[f.GetName()] = f
		}
		require.EqualValues(t, 21, s.sum(t, "jraft_commit_duration_seconds", "group", "*"))
		require.EqualValues(t, 1, s.sum(t, "jraft_commit_duration_seconds", "group", "g0"))
		require.Greater(t, s.sum(t, "jraft_host_log_bytes"), s.sum(t, "jraft_host_live_log_bytes"))
		require.EqualValues(t, 17, s.sum(t, "jraft_host_groups", "state", "ok"))
		require.EqualValues(t, 17, s.sum(t, "jraft_host_leading_groups"))
		require.EqualValues(t, 1, s.sum(t, "jraft_host_groups", "state", "unavailable"))
		require.EqualValues(t, 1, s.sum(t, "jraft_host_finding_groups", "kind", "unstarted"))
	})
}
