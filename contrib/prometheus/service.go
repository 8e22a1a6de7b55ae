package prometheus

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// Handler serves the metrics of b, which is a [node.Node], a [node.Host] or a [cluster.Cluster]. It also serves
// Prometheus's default registry, which has the metrics of the Go runtime and of the program. Assign it to the Metrics
// field of [service.Config]:
//
//	config.Metrics = raftprom.Handler
//
// Don't also register this package's collectors in the default registry.
func Handler(b service.Backend) http.Handler {
	own := prometheus.NewRegistry()
	switch b := b.(type) {
	case *node.Node:
		own.MustRegister(NewCollector(b))
	case *node.Host:
		own.MustRegister(NewHostCollector(b))
	case *cluster.Cluster:
		own.MustRegister(NewHostCollector(b.Host()), NewClusterCollector(b))
	}
	return promhttp.HandlerFor(prometheus.Gatherers{prometheus.DefaultGatherer, own},
		promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
}
