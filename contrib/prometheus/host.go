package prometheus

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/jraft-go/jraft/node"
)

// NewHostCollector returns the collector of a Host. The number of its series does not grow with the
// number of groups, and a scrape wakes none of them.
//
// Metrics that can be summed over groups (durations, counters, pending work and findings) have the same names as for
// one member, with the label group="*". So the same alerts and panels apply. The metrics jraft_host_* exist only for
// a Host. To watch a few groups closely, register a [Collector] for each as well.
func NewHostCollector(h *node.Host) prometheus.Collector {
	s := h.Status()
	c := &hostCollector{h, newDescs(s.Cluster, "*", s.ID)}
	c.add(hostGroups, "Groups of the process, by their state.", "state")
	c.add(hostLeading, "Groups that the process leads.")
	c.add(hostSleeping, "Groups that are idle, and have stopped their heartbeats.")
	c.add(hostReady, "Whether the process is ready to serve (1) or not (0).")
	c.add(hostFindings, "Groups with each problem and warning.", "member", "kind")
	c.add(hostLag, "For how long the oldest unfinished work has waited for the CPU or the disk.")
	c.add(hostLog, "Size of the log that all groups share.")
	c.add(hostLiveLog, "Size of the entries in the log that groups still need.")
	return c
}

const (
	hostGroups   = "jraft_host_groups"
	hostLeading  = "jraft_host_leading_groups"
	hostSleeping = "jraft_host_sleeping_groups"
	hostReady    = "jraft_host_ready"
	hostFindings = "jraft_host_finding_groups"
	hostLag      = "jraft_host_lag_seconds"
	hostLog      = "jraft_host_log_bytes"
	hostLiveLog  = "jraft_host_live_log_bytes"
)

// sums names the per-member metrics that a Host exports as a sum over all its members.
var sums = []string{
	"jraft_pending_bytes", "jraft_pending_reads", "jraft_elections_total",
	"jraft_leader_changes_total", "jraft_applied_bytes_total",
}

type hostCollector struct {
	host *node.Host
	*descs
}

// Collect implements prometheus.Collector.
func (c *hostCollector) Collect(out chan<- prometheus.Metric) {
	s, h, m := c.host.Status(), c.host.Health(), c.host.Metrics()
	gauge := func(name string, value float64, labels ...string) {
		out <- c.metric(name, prometheus.GaugeValue, value, labels...)
	}
	pending := node.Status{PendingBytes: s.PendingBytes, PendingReads: s.PendingReads}
	for _, v := range values {
		if slices.Contains(sums, v.name) {
			out <- c.metric(v.name, v.kind, v.value(&pending, &m))
		}
	}
	c.collectWork(out, &m)

	for state, n := range h.Groups {
		gauge(hostGroups, float64(n), string(state))
	}
	gauge(hostLeading, float64(s.Leading))
	gauge(hostSleeping, float64(s.Sleeping))
	gauge(hostLag, s.Lag.Seconds())
	gauge(hostLog, float64(s.LogBytes))
	gauge(hostLiveLog, float64(s.LiveLogBytes))
	gauge(hostReady, number(h.Ready))
	gauge(healthy, number(h.OK()))
	if h.Spare >= 0 {
		gauge(spareVoters, float64(h.Spare))
	}
	own := map[string]bool{}
	for _, f := range slices.Concat(h.Problems, h.Warnings) {
		gauge(finding, 1, string(f.Member), f.Kind)
		gauge(hostFindings, float64(f.Groups), string(f.Member), f.Kind)
		own[f.Kind] = own[f.Kind] || f.Member == s.ID
	}
	gauge(problem, number(s.Fault != nil), "failed")
	gauge(problem, number(own["disk-full"]), "disk-full")
	gauge(problem, number(own["certificate"]), "certificate")
}
