// Package prometheus exports the metrics of a member to Prometheus. Register a [Collector] for each member, or one
// [NewHostCollector] for a Host, and serve the registry as usual. The package's directory also has alerting rules
// (alerts.yml) and a Grafana dashboard (dashboard.json).
package prometheus

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Collector reads the metrics of one member when it is scraped. Between scrapes it costs nothing.
// It implements prometheus.Collector.
type Collector struct {
	node  *node.Node
	descs *descs
}

// NewCollector returns the collector of a member. All its metrics have the labels raft_cluster,
// group and peer, so the members of several groups can be in one registry. When a member is started
// again in the same process, unregister the collector of the old one first.
func NewCollector(n *node.Node) *Collector {
	s := n.Status()
	return &Collector{n, newDescs(s.Cluster, s.Group, s.ID)}
}

// descs describes the metrics of one collector.
type descs struct {
	own    prometheus.Labels
	byName map[string]*prometheus.Desc
}

func (d *descs) add(name, help string, labels ...string) {
	d.byName[name] = prometheus.NewDesc(name, help, labels, d.own)
}

func (d *descs) metric(
	name string, kind prometheus.ValueType, value float64, labels ...string,
) prometheus.Metric {
	return prometheus.MustNewConstMetric(d.byName[name], kind, value, labels...)
}

// Describe implements prometheus.Collector.
func (d *descs) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range d.byName {
		out <- desc
	}
}

func newDescs(cluster string, group raft.GroupID, id raft.PeerID) *descs {
	// The label is called "raft_cluster", because many installations add a label "cluster" to every target.
	own := prometheus.Labels{"raft_cluster": cluster, "group": string(group), "peer": string(id)}
	d := &descs{own, map[string]*prometheus.Desc{}}
	d.describeCalls()
	describe := d.add
	for i := range values {
		describe(values[i].name, values[i].help)
	}
	for i := range durations {
		describe(durations[i].name, durations[i].help)
	}
	describe(logRoom, "How many more bytes of entries the disk can take.")
	describe(stateBytes, "The size of the state's files. Only a member with its state on disk reports this metric.")
	describe(cacheHits, "Reads of the state on disk that its cache has served, in blocks.")
	describe(cacheMisses, "Reads of the state on disk that its cache has not served, in blocks.")
	describe(lastBackup, "When a good backup was last reported to the member, in Unix time; 0 if none was.")
	describe(archiveSince, "The time of the oldest backup that the archive of the log continues, in Unix time. Absent without an archive.")
	describe(problem, "Whether the member has the problem (1) or not (0).", "problem")
	describe(failedCommands, "Commands that ended with an error, by cause.", "cause")
	describe(followerLag, "Entries that a follower does not have yet. Only the leader reports this metric.",
		"follower")
	describe(followerSilence, "Time since the last answer of a follower. Only the leader reports this metric.",
		"follower")
	describe(witnessBytes, "Entries that the witness keeps for a full voter. The leader also reports this metric.")
	describe(witnessLimit, "How much the witness may keep before the group refuses commands.")
	describe(healthy, "Whether the health check passes (1) or not (0). On a leader, it covers the whole group.")
	describe(canCommit, "Whether the group commits commands (1) or not (0). Only the leader reports this metric.")
	describe(spareVoters, "How many more voters may fail. Only the leader reports this metric.")
	describe(finding, "1 for each problem and warning in the member's health report.", "member", "kind")
	return d
}

// These are the names of the metrics that have extra labels, or are not always exported. The simpler metrics are
// defined in the table below.
const (
	logRoom         = "jraft_log_room_bytes"
	lastBackup      = "jraft_last_backup_timestamp_seconds"
	archiveSince    = "jraft_archive_since_timestamp_seconds"
	stateBytes      = "jraft_state_bytes"
	cacheHits       = "jraft_state_cache_hits_total"
	cacheMisses     = "jraft_state_cache_misses_total"
	problem         = "jraft_problem"
	failedCommands  = "jraft_failed_commands_total"
	followerLag     = "jraft_follower_lag_entries"
	followerSilence = "jraft_follower_silence_seconds"
	witnessBytes    = "jraft_witness_bytes"
	witnessLimit    = "jraft_witness_limit_bytes"
	healthy         = "jraft_healthy"
	canCommit       = "jraft_can_commit"
	spareVoters     = "jraft_spare_voters"
	finding         = "jraft_finding"
)

// values lists the gauges and counters that always have exactly one series.
var values = []struct {
	name, help string
	kind       prometheus.ValueType
	value      func(*node.Status, *node.Metrics) float64
}{
	{"jraft_leader", "Whether the member leads the group (1) or not (0).", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return number(s.Role == node.Leader) }},
	{"jraft_witness", "Whether the member is a witness (1) or not (0).", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return number(s.Configuration.IsWitness(s.ID)) }},
	{"jraft_no_leader_seconds", "For how long the member has known no leader.",
		prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return s.NoLeaderFor.Seconds() }},
	{"jraft_term", "The current term.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Term) }},
	{"jraft_first_index", "The oldest entry in the log.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.First) }},
	{"jraft_last_index", "The newest entry in the log.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Last) }},
	{"jraft_commit_index", "The newest entry that is known to be committed.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Commit) }},
	{"jraft_applied_index", "The newest entry that the state machine has applied.",
		prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Applied) }},
	{"jraft_snapshot_index", "The last entry that the newest snapshot covers, or 0 if there is no snapshot.",
		prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Snapshot.Last.Index) }},
	{"jraft_snapshot_bytes", "The size of the newest snapshot.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.Snapshot.Bytes) }},
	{"jraft_since_snapshot_bytes", "Size of the entries applied since the newest snapshot.",
		prometheus.GaugeValue,
		func(_ *node.Status, m *node.Metrics) float64 { return float64(m.SinceSnapshot) }},
	{"jraft_pending_bytes", "Commands that were accepted and have no result yet.",
		prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.PendingBytes) }},
	{"jraft_pending_reads", "Reads that are waiting.", prometheus.GaugeValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.PendingReads) }},

	{"jraft_elections_total", "Elections in which the member was a candidate.",
		prometheus.CounterValue,
		func(_ *node.Status, m *node.Metrics) float64 { return float64(m.Elections) }},
	{"jraft_leader_changes_total", "Leaders that the member has known, including itself, counted once for each term.",
		prometheus.CounterValue,
		func(_ *node.Status, m *node.Metrics) float64 { return float64(m.LeaderChanges) }},
	{"jraft_applied_bytes_total", "Size of the entries that were applied.", prometheus.CounterValue,
		func(_ *node.Status, m *node.Metrics) float64 { return float64(m.AppliedBytes) }},
	{"jraft_dropped_messages_total", "Messages that were dropped because there were too many.",
		prometheus.CounterValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.DroppedMessages) }},
	{"jraft_refused_requests_total", "Requests from other members that were rejected because they were not allowed.",
		prometheus.CounterValue,
		func(s *node.Status, _ *node.Metrics) float64 { return float64(s.RefusedRequests) }},
}

// durations lists the latency histograms that are exported for a member.
var durations = []struct {
	name, help string
	histogram  func(*node.Metrics) *node.Histogram
}{
	{"jraft_sync_duration_seconds", "Duration of a write to the log, including the sync.",
		func(m *node.Metrics) *node.Histogram { return &m.Sync }},
	{"jraft_commit_duration_seconds", "Time until a command that was submitted on this member is committed.",
		func(m *node.Metrics) *node.Histogram { return &m.Commit }},
	{"jraft_apply_duration_seconds", "Time that the state machine takes to apply a batch of entries.",
		func(m *node.Metrics) *node.Histogram { return &m.Apply }},
	{"jraft_read_duration_seconds", "Duration of the reads that had to ask other members.",
		func(m *node.Metrics) *node.Histogram { return &m.Read }},
	{"jraft_snapshot_duration_seconds", "Time that the member needs to take a snapshot.",
		func(m *node.Metrics) *node.Histogram { return &m.Snapshot }},
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) { c.descs.Describe(out) }

// Collect implements prometheus.Collector.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	s, m := c.node.Status(), c.node.Metrics()
	send := func(name string, kind prometheus.ValueType, value float64, labels ...string) {
		out <- c.descs.metric(name, kind, value, labels...)
	}
	for i := range values {
		v := &values[i]
		send(v.name, v.kind, v.value(&s, &m))
	}
	c.descs.collectWork(out, &m)
	for name, has := range map[string]bool{
		"failed": s.Fault != nil, "blocked": s.Blocked != nil, "disk-full": s.DiskFull,
		"lacks-state": s.LacksState, "removed": s.Removed, "certificate": !s.CertificateExpires.IsZero(),
	} {
		send(problem, prometheus.GaugeValue, number(has), name)
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		send(followerLag, prometheus.GaugeValue, float64(s.Last-min(p.Match, s.Last)), string(p.ID))
		send(followerSilence, prometheus.GaugeValue, p.LastHeard.Seconds(), string(p.ID))
	}
	if s.WitnessLimit > 0 {
		send(witnessBytes, prometheus.GaugeValue, float64(s.WitnessBytes))
		send(witnessLimit, prometheus.GaugeValue, float64(s.WitnessLimit))
	}
	c.collectHealth(out)
}

// collectWork sends the duration histograms, the counts of calls and of failed commands, the time of the last backup,
// and the free space of the log.
func (d *descs) collectWork(out chan<- prometheus.Metric, m *node.Metrics) {
	d.collectCalls(out, m)
	for i := range durations {
		h := durations[i].histogram(m)
		buckets := make(map[float64]uint64, len(h.Buckets))
		for _, b := range h.Buckets {
			buckets[b.Max.Seconds()] = b.Count
		}
		out <- prometheus.MustNewConstHistogram(d.byName[durations[i].name], h.Count, h.Seconds,
			buckets)
	}
	out <- d.metric(lastBackup, prometheus.GaugeValue, float64(max(m.LastBackup.Unix(), 0)))
	if !m.ArchiveSince.IsZero() {
		out <- d.metric(archiveSince, prometheus.GaugeValue, float64(m.ArchiveSince.Unix()))
	}
	if m.LogRoom >= 0 {
		out <- d.metric(logRoom, prometheus.GaugeValue, float64(m.LogRoom))
	}
	if state := m.State; state != nil {
		out <- d.metric(stateBytes, prometheus.GaugeValue, float64(state.Bytes))
		out <- d.metric(cacheHits, prometheus.CounterValue, float64(state.CacheHits))
		out <- d.metric(cacheMisses, prometheus.CounterValue, float64(state.CacheMisses))
	}
	for cause, count := range m.FailedCommands {
		out <- d.metric(failedCommands, prometheus.CounterValue, float64(count), cause)
	}
}

func (c *Collector) collectHealth(out chan<- prometheus.Metric) {
	h := c.node.Health()
	send := func(name string, value float64, labels ...string) {
		out <- c.descs.metric(name, prometheus.GaugeValue, value, labels...)
	}
	send(healthy, number(h.OK()))
	if h.Leads {
		send(canCommit, number(h.CanCommit))
		send(spareVoters, float64(h.Spare))
	}
	// Collect the distinct (member, kind) label pairs. Two health problems may have the same labels, but a series must
	// be exported only once.
	series := map[[2]string]bool{}
	for _, f := range slices.Concat(h.Problems, h.Warnings) {
		series[[2]string{string(f.Member), f.Kind}] = true
	}
	for labels := range series {
		send(finding, 1, labels[:]...)
	}
}

func number(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
