package prometheus_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// none is a state machine without a state.
type none struct{}

func (none) Apply(raft.Entry) any             { return nil }
func (none) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (none) Restore(fsm.SnapshotReader) error { return nil }

// start starts the members of a group, and registers their collectors.
func start(t *testing.T, r prometheus.Registerer, group raft.GroupID, ids ...raft.PeerID) (
	members []*node.Node,
) {
	net := transport.NewNetwork(1)
	var peers []raft.Peer
	for _, id := range ids {
		peers = append(peers, raft.Peer{ID: id, Addr: string(id) + ":1"})
		if id == "witness" {
			peers[len(peers)-1].Priority = raft.Witness
		}
	}
	for _, p := range peers {
		network := net.Transport(p.Addr)
		n, err := node.Start(node.Options{
			ID: p.ID, Group: group, Peers: peers, Dir: t.TempDir(), StateMachine: none{},
			Transport: network, MaxCommandBytes: 100, ElectionTimeout: 300 * time.Millisecond,
			Witness: p.Priority == raft.Witness,
		})
		require.NoError(t, err)
		t.Cleanup(func() {
			require.NoError(t, n.Stop(context.Background()))
			require.NoError(t, network.Close())
		})
		require.NoError(t, r.Register(raftprom.NewCollector(n)))
		members = append(members, n)
	}
	return members
}

// samples are the result of a scrape.
type samples map[string]*dto.MetricFamily

func scrape(t *testing.T, url string) samples {
	t.Helper()
	response, err := http.Get(url)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	all, err := parser.TextToMetricFamilies(response.Body)
	require.NoError(t, err)
	return all
}

// sum adds up the metrics with these labels, given as name, value, name, value. For a histogram
// that is how much was counted.
func (s samples) sum(t *testing.T, name string, labels ...string) (sum float64) {
	t.Helper()
	require.Contains(t, s, name)
metrics:
	for _, m := range s[name].Metric {
		has := map[string]string{}
		for _, l := range m.Label {
			has[l.GetName()] = l.GetValue()
		}
		for i := 0; i < len(labels); i += 2 {
			if has[labels[i]] != labels[i+1] {
				continue metrics
			}
		}
		sum += m.GetGauge().GetValue() + m.GetCounter().GetValue() +
			float64(m.GetHistogram().GetSampleCount())
	}
	return sum
}

func TestScrapeOfAWitness(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	defer server.Close()
	start(t, registry, "a", "n1", "n2", "witness")
	s := scrape(t, server.URL)
	require.EqualValues(t, 1, s.sum(t, "jraft_witness"))
	require.EqualValues(t, 1, s.sum(t, "jraft_witness", "peer", "witness"))
	require.EqualValues(t, 4<<30, s.sum(t, "jraft_witness_limit_bytes", "peer", "witness"))
	require.Contains(t, s, "jraft_witness_bytes")
}

// TestScrape puts some load on two groups in one process, and compares it with what a scrape
// returns.
func TestScrape(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	defer server.Close()
	a := start(t, registry, "a", "n1", "n2", "n3")
	b := start(t, registry, "b", "n1")

	const commands, reads = 20, 10
	last := raft.Index(0)
	for _, n := range append(a, b...) {
		for range commands {
			r, err := n.Apply(t.Context(), []byte("command"))
			require.NoError(t, err)
			last = r.Index
		}
		for range reads {
			_, err := n.Read(t.Context())
			require.NoError(t, err)
		}
		_, err := n.Apply(t.Context(), make([]byte, 101))
		require.ErrorIs(t, err, raft.ErrTooLarge)
	}
	_, err := b[0].Snapshot(t.Context())
	require.NoError(t, err)
	require.Eventually(t, func() bool { return b[0].Status().Snapshot.Last.Index == last },
		5*time.Second, time.Millisecond)

	found, err := testutil.GatherAndLint(registry)
	require.NoError(t, err)
	require.Empty(t, found)
	s := scrape(t, server.URL)
	for _, group := range []string{"a", "b"} {
		require.EqualValues(t, 1, s.sum(t, "jraft_leader", "group", group))
	}
	require.EqualValues(t, 3*commands, s.sum(t, "jraft_commit_duration_seconds", "group", "a"))
	for _, id := range []string{"n1", "n2", "n3"} {
		of := []string{"group", "a", "peer", id}
		require.EqualValues(t, commands, s.sum(t, "jraft_commit_duration_seconds", of...))
		require.EqualValues(t, reads, s.sum(t, "jraft_read_duration_seconds", of...))
		require.EqualValues(t, 1, s.sum(t, "jraft_failed_commands_total", of...))
		require.EqualValues(t, 1, s.sum(t, "jraft_failed_commands_total",
			append(of, "cause", "too-large")...))
		require.Positive(t, s.sum(t, "jraft_sync_duration_seconds", of...))
		require.Positive(t, s.sum(t, "jraft_apply_duration_seconds", of...))
		require.Positive(t, s.sum(t, "jraft_applied_bytes_total", of...))
		require.Positive(t, s.sum(t, "jraft_log_room_bytes", of...))
		require.Zero(t, s.sum(t, "jraft_problem", of...))
	}
	require.Len(t, s["jraft_follower_silence_seconds"].Metric, 2, "one for each follower of a")
	require.EqualValues(t, last, s.sum(t, "jraft_applied_index", "group", "b"))
	require.EqualValues(t, last, s.sum(t, "jraft_snapshot_index", "group", "b"))
	require.EqualValues(t, 1, s.sum(t, "jraft_snapshot_duration_seconds"))

	// A member that has stopped no longer leads, and can still be scraped.
	require.NoError(t, b[0].Stop(t.Context()))
	require.Eventually(t, func() bool {
		return scrape(t, server.URL).sum(t, "jraft_leader", "group", "b") == 0
	}, 5*time.Second, 10*time.Millisecond)
}
