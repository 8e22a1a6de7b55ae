// Package otel connects a member to OpenTelemetry. It exports the metrics of contrib/prometheus under the same names,
// and records the phases of commands and queries as spans; see [Handler].
package otel

import (
	"github.com/prometheus/client_golang/prometheus"
	bridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/node"
)

// NewProducer returns a producer of the members' metrics, to pass to a reader with metric.WithProducer. That is the
// SDK's only way to export histograms that are already aggregated.
func NewProducer(members ...*node.Node) metric.Producer {
	r := prometheus.NewRegistry()
	for _, n := range members {
		r.MustRegister(raftprom.NewCollector(n))
	}
	return bridge.NewMetricProducer(bridge.WithGatherer(r))
}

// NewHostProducer returns the metrics of a Host. The number of series does not grow with the number of groups.
func NewHostProducer(h *node.Host) metric.Producer {
	r := prometheus.NewRegistry()
	r.MustRegister(raftprom.NewHostCollector(h))
	return bridge.NewMetricProducer(bridge.WithGatherer(r))
}
