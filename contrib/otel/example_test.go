package otel_test

import (
	"context"
	"fmt"
	"os"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	raftotel "github.com/jraft-go/jraft/contrib/otel"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

func ExampleNewProducer() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: empty{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	// In a program, pass the same option to metric.NewPeriodicReader, with your exporter.
	reader := metric.NewManualReader(metric.WithProducer(raftotel.NewProducer(n)))
	provider := metric.NewMeterProvider(metric.WithReader(reader))
	defer provider.Shutdown(ctx)

	var out metricdata.ResourceMetrics
	if err := reader.Collect(ctx, &out); err != nil {
		panic(err)
	}
	for _, m := range out.ScopeMetrics[0].Metrics {
		if m.Name == "jraft_leader" {
			fmt.Println(m.Name, "is exported")
		}
	}
	// Output: jraft_leader is exported
}
