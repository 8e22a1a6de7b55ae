package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// measurement is one line of the benchmark's JSON output. It has either the machine's raw disk and network latencies,
// or one system's results for one round of a workload.
type measurement struct {
	Type  string `json:"type"`
	Round int    `json:"round"`

	// The following fields are the machine's raw disk and network latencies, as medians in microseconds. They are set
	// if Type is typeLimits.
	AtOnce syncTimes `json:"syncs_at_once,omitzero"` // the disk writers start each write together
	// Free has the sync times when the disk writers run independently, without waiting for each other.
	Free      syncTimes `json:"syncs_free,omitzero"`
	RoundTrip float64   `json:"round_trip_us,omitempty"`
	// GRPCRoundTrip is the round-trip time of a message over an open gRPC stream.
	GRPCRoundTrip float64 `json:"grpc_round_trip_us,omitempty"`
	// IdleRoundTrip is the TCP round-trip time after a pause, which includes waking up the processes.
	IdleRoundTrip float64 `json:"idle_round_trip_us,omitempty"`

	// The following fields are one system's results under one workload. They are set if Type is typeCell.
	System string        `json:"system,omitempty"`
	Leader string        `json:"leader,omitempty"`
	Cell   workload.Cell `json:"cell,omitzero"`
	workload.Sample
	CPUMillisPerOp float64         `json:"cpu_ms_per_op,omitempty"` // this and the following costs are summed over all members
	AllocsPerOp    float64         `json:"allocs_per_op,omitempty"`
	BytesPerOp     float64         `json:"bytes_per_op,omitempty"`
	SwitchesPerOp  float64         `json:"switches_per_op,omitempty"`
	SyncsPerOp     float64         `json:"syncs_per_op,omitempty"`
	HeapBytes      uint64          `json:"heap_bytes,omitempty"`
	Timeline       []workload.Slot `json:"timeline,omitempty"`

	ClientCPUMillisPerOp float64 `json:"client_cpu_ms_per_op,omitempty"` // set if the clients have their own process
}

// syncTimes are the median times of a write and sync, while three files on one disk are written concurrently.
type syncTimes struct {
	Overwrite float64 `json:"overwrite_us"`
	Append    float64 `json:"append_us"`
}

const (
	typeLimits = "limits"
	typeCell   = "cell"
)

// writeTable writes medians over the rounds. A ratio is the median of each round's ratio, because the machine's speed
// varies more between rounds than the systems differ within a round.
func writeTable(out io.Writer, all []measurement) error {
	var b strings.Builder
	limits := only(all, func(m measurement) bool { return m.Type == typeLimits })
	of := func(f func(measurement) float64) float64 { return median(limits, f) }
	fmt.Fprintf(&b, "machine, p50 in us: three files synced at once %.0f overwriting, "+
		"%.0f appending; by three free-running loops %.0f, %.0f; round trip %.0f, "+
		"after idleness %.0f, over gRPC %.0f\n\n",
		of(func(m measurement) float64 { return m.AtOnce.Overwrite }),
		of(func(m measurement) float64 { return m.AtOnce.Append }),
		of(func(m measurement) float64 { return m.Free.Overwrite }),
		of(func(m measurement) float64 { return m.Free.Append }),
		of(func(m measurement) float64 { return m.RoundTrip }),
		of(func(m measurement) float64 { return m.IdleRoundTrip }),
		of(func(m measurement) float64 { return m.GRPCRoundTrip }))
	fmt.Fprintf(&b, "| cell | system | ops/s | of %s | of %s | p50 us | p99 us | CPU us/op | "+
		"allocs/op | B/op | switches/op | syncs/op | heap MB |\n%s|\n", systems.Ideals[0], systems.Ideals[1],
		strings.Repeat("|---", 13))
	for _, key := range keys(all) {
		writeRow(&b, key, all)
	}
	for _, key := range keys(all) {
		if key.cell.Kind == workload.KindWrite && key.cell.Clients == 1 {
			writeLatency(&b, key, all)
		}
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// key identifies a row of the results table by its workload and the measured system.
type key struct {
	cell   workload.Cell
	system string
}

// keys returns the distinct pairs of workload and system, in the order in which they were first measured.
func keys(all []measurement) (ks []key) {
	for _, m := range all {
		k := key{m.Cell, m.System}
		if m.Type == typeCell && !slices.Contains(ks, k) {
			ks = append(ks, k)
		}
	}
	return ks
}

func (k key) in(all []measurement) []measurement {
	return only(all, func(m measurement) bool {
		return m.Type == typeCell && m.Cell == k.cell && m.System == k.system
	})
}

func writeRow(b *strings.Builder, k key, all []measurement) {
	mine := k.in(all)
	of := func(f func(measurement) float64) float64 { return median(mine, f) }
	fmt.Fprintf(b, "| %v | %s | %.0f | %s | %s | %.0f | %.0f | %.1f | %.1f | %.0f | %.2f | %.3f | "+
		"%.1f |\n", k.cell, k.system, of(func(m measurement) float64 { return m.OpsPerSecond }),
		toIdeal(k, systems.Ideals[0], all), toIdeal(k, systems.Ideals[1], all),
		of(func(m measurement) float64 { return m.P50 }),
		of(func(m measurement) float64 { return m.P99 }),
		of(func(m measurement) float64 { return m.CPUMillisPerOp * 1000 }),
		of(func(m measurement) float64 { return m.AllocsPerOp }),
		of(func(m measurement) float64 { return m.BytesPerOp }),
		of(switches),
		of(func(m measurement) float64 { return m.SyncsPerOp }),
		of(func(m measurement) float64 { return float64(m.HeapBytes) / 1e6 }))
}

// writeLatency prints a single client's median latency as a multiple of the machine's raw sync and round-trip time, and
// as a multiple of the latency of "ideal", a replicated log without Raft.
func writeLatency(b *strings.Builder, k key, all []measurement) {
	fmt.Fprintf(b, "\n%v: p50 of %s is %.2f x (three files synced at once + a round trip), "+
		"%.2f x (by free-running loops + one after idleness)", k.cell, k.system,
		toFloor(k, all, func(m measurement) float64 { return m.AtOnce.Overwrite + m.RoundTrip }),
		toFloor(k, all, func(m measurement) float64 { return m.Free.Overwrite + m.IdleRoundTrip }))
	for _, ideal := range systems.Ideals {
		r := ratios(k.in(all), key{k.cell, ideal}.in(all),
			func(mine, ideal measurement) float64 { return mine.P50 / ideal.P50 })
		if r != 0 && k.system != ideal {
			fmt.Fprintf(b, ", %.2f x that of %s", r, ideal)
		}
	}
	b.WriteByte('\n')
}

// toIdeal formats the throughput of row k relative to the named variant of "ideal", a replicated log without Raft. It
// returns "" if there is nothing to compare.
func toIdeal(k key, ideal string, all []measurement) string {
	r := ratios(k.in(all), key{k.cell, ideal}.in(all),
		func(mine, ideal measurement) float64 { return mine.OpsPerSecond / ideal.OpsPerSecond })
	if r == 0 || k.system == ideal {
		return ""
	}
	return fmt.Sprintf("%.2f", r)
}

// toFloor returns the median latency of row k divided by a lower bound. The limit function computes that bound from the
// machine's raw disk and network latencies.
func toFloor(k key, all []measurement, limit func(measurement) float64) float64 {
	limits := only(all, func(m measurement) bool { return m.Type == typeLimits })
	return ratios(k.in(all), limits, func(mine, m measurement) float64 { return mine.P50 / limit(m) })
}

// ratios returns the median of f over the rounds that occur in both mine and others. It returns 0 if there is no such
// round.
func ratios(mine, others []measurement, f func(mine, other measurement) float64) float64 {
	var rs []float64
	for _, m := range mine {
		for _, o := range others {
			if o.Round == m.Round {
				rs = append(rs, f(m, o))
			}
		}
	}
	return testbed.Median(rs)
}

func only(all []measurement, f func(measurement) bool) (some []measurement) {
	for _, m := range all {
		if f(m) {
			some = append(some, m)
		}
	}
	return some
}

func median(ms []measurement, f func(measurement) float64) float64 {
	var vs []float64
	for _, m := range ms {
		vs = append(vs, f(m))
	}
	return testbed.Median(vs)
}
