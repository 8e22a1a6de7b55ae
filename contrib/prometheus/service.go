package prometheus

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// Handler serves the metrics of a member, a Host or a process of a cluster, together with those of
// the default registry, which has the Go runtime's and the program's own. It is meant for the field
// Metrics of [service.Config]:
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
