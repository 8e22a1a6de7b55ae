package otel_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	raftotel "github.com/jraft-go/jraft/contrib/otel"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// none is a state machine without a state.
type none struct{}

func (none) Apply(raft.Entry) any             { return nil }
func (none) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (none) Restore(fsm.SnapshotReader) error { return nil }

func TestProducer(t *testing.T) {
	var members []*node.Node
	for _, group := range []raft.GroupID{"a", "b"} {
		network := transport.NewNetwork(1).Transport("n1:1")
		n, err := node.Start(node.Options{
			ID: "n1", Group: group, Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
			StateMachine: none{}, Transport: network,
		})
		require.NoError(t, err)
		defer network.Close()
		defer n.Stop(context.Background())
		for range 10 {
			_, err = n.Apply(t.Context(), []byte("command"))
			require.NoError(t, err)
		}
		members = append(members, n)
	}
	require.Equal(t, map[string]uint64{"a": 10, "b": 10}, commits(t, raftotel.NewProducer(members...)))
}

// commits returns how many commands were committed, by group.
func commits(t *testing.T, p metric.Producer) map[string]uint64 {
	// In a program the reader belongs to an exporter, as that of metric.NewPeriodicReader does.
	reader := metric.NewManualReader(metric.WithProducer(p))
	provider := metric.NewMeterProvider(metric.WithReader(reader))
	defer provider.Shutdown(context.Background())
	var out metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &out))
	counts := map[string]uint64{}
	for _, scope := range out.ScopeMetrics {
		for _, m := range scope.Metrics {
			if h, ok := m.Data.(metricdata.Histogram[float64]); ok &&
				m.Name == "jraft_commit_duration_seconds" {
				for _, p := range h.DataPoints {
					group, _ := p.Attributes.Value("group")
					counts[group.AsString()] = p.Count
				}
			}
		}
	}
	return counts
}

func TestHostProducer(t *testing.T) {
	c := hosttest.New(t, "n1")
	for _, g := range []raft.GroupID{"a", "b"} {
		c.Found(g, "n1")
		c.Apply("n1", g, "command")
	}
	require.Equal(t, map[string]uint64{"*": 2}, commits(t, raftotel.NewHostProducer(c.Hosts["n1"])))
}
