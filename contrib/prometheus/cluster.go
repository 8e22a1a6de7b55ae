package prometheus

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/jraft-go/jraft/cluster"
)

// NewClusterCollector returns the collector of a whole cluster, as one of its processes sees it:
// the metrics jraft_cluster_*. The number of its series grows neither with groups nor with
// processes. Register [NewHostCollector] for [cluster.Cluster.Host] as well, in every process.
//
// A scrape calls [cluster.Cluster.Health], which asks all processes. So in a large cluster,
// register this collector in one process of each zone only.
func NewClusterCollector(c *cluster.Cluster) prometheus.Collector {
	s := c.Host().Status()
	own := prometheus.Labels{"raft_cluster": s.Cluster, "peer": string(s.ID)}
	d := &descs{own, map[string]*prometheus.Desc{}}
	d.add(clusterHealthy, "Whether the cluster's health check passes (1) or not (0).")
	d.add(clusterQuorum, "Whether the directory group has a quorum (1) or not (0).")
	d.add(clusterSpare, "How many more voters the weakest group can lose.")
	d.add(clusterProcesses, "Processes of the cluster, by their state.", "state")
	d.add(clusterGroups, "Groups of the cluster, by their state.", "state")
	d.add(clusterFinding, "1 for each kind of problem and warning in the cluster's health report.", "kind")
	d.add(clusterPaused, "Whether repair and balancing are paused (1) or not (0).")
	d.add(clusterMoves, "Moves of replicas and leaders that are under way or planned.")
	return &clusterCollector{c, d}
}

const (
	clusterHealthy   = "jraft_cluster_healthy"
	clusterQuorum    = "jraft_cluster_directory_quorum"
	clusterSpare     = "jraft_cluster_spare_voters"
	clusterProcesses = "jraft_cluster_processes"
	clusterGroups    = "jraft_cluster_groups"
	clusterFinding   = "jraft_cluster_finding"
	clusterPaused    = "jraft_cluster_paused"
	clusterMoves     = "jraft_cluster_moves"
)

type clusterCollector struct {
	cluster *cluster.Cluster
	*descs
}

// Collect implements prometheus.Collector.
func (c *clusterCollector) Collect(out chan<- prometheus.Metric) {
	h, _ := c.cluster.Health(context.Background()) // Health fails only if its context ends
	gauge := func(name string, value float64, labels ...string) {
		out <- c.metric(name, prometheus.GaugeValue, value, labels...)
	}
	gauge(clusterHealthy, number(h.OK()))
	gauge(clusterQuorum, number(h.Quorum))
	gauge(clusterSpare, float64(h.Spare))
	gauge(clusterPaused, number(h.Paused))
	gauge(clusterMoves, float64(h.Moves))
	for state, n := range h.Processes {
		gauge(clusterProcesses, float64(n), state)
	}
	for state, n := range h.Groups {
		gauge(clusterGroups, float64(n), state)
	}
	kinds := map[string]bool{}
	for _, f := range slices.Concat(h.Problems, h.Warnings) {
		if !kinds[f.Kind] {
			kinds[f.Kind] = true
			gauge(clusterFinding, 1, f.Kind)
		}
	}
}
