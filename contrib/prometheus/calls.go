package prometheus

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/jraft-go/jraft/node"
)

const undelivered = "jraft_undelivered_events"

// callCounters lists the counters that exist for each command and for each query of a typed application.
var callCounters = []struct {
	command, commandHelp string
	query, queryHelp     string
	value                func(node.CallMetrics) float64
}{
	{"jraft_command_calls_total", "Committed commands that were applied, by name.",
		"jraft_query_calls_total", "Queries that were run, by name.",
		func(c node.CallMetrics) float64 { return float64(c.Calls) }},
	{"jraft_command_refusals_total", "Commands whose method returned an error.",
		"jraft_query_refusals_total", "Queries whose method returned an error.",
		func(c node.CallMetrics) float64 { return float64(c.Refusals) }},
	{"jraft_command_panics_total", "Commands that panicked on trial, and were refused.",
		"jraft_query_panics_total", "Queries that panicked.",
		func(c node.CallMetrics) float64 { return float64(c.Panics) }},
	{"jraft_command_seconds_total", "Time spent applying commands.",
		"jraft_query_seconds_total", "Time spent running queries.",
		func(c node.CallMetrics) float64 { return c.Time.Seconds() }},
}

func (d *descs) describeCalls() {
	d.add(undelivered, "Events of feeds that wait for a delivery.")
	for _, c := range callCounters {
		d.add(c.command, c.commandHelp, "command")
		d.add(c.query, c.queryHelp, "query")
	}
}

func (d *descs) collectCalls(out chan<- prometheus.Metric, m *node.Metrics) {
	out <- d.metric(undelivered, prometheus.GaugeValue, float64(m.Undelivered))
	for _, c := range callCounters {
		for name, calls := range m.Commands {
			out <- d.metric(c.command, prometheus.CounterValue, c.value(calls), name)
		}
		for name, calls := range m.Queries {
			out <- d.metric(c.query, prometheus.CounterValue, c.value(calls), name)
		}
	}
}
