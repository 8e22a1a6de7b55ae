package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// groupsColumn is a system with a number of groups, and its result in each round.
type groupsColumn struct {
	system  string
	groups  int
	results []groupsResult
}

// runGroups runs the -groups benchmark. It measures one library at a time, because even idle groups would disturb
// another measurement.
//
// Every library runs with the first group count in o.groups. The other counts are used only for the first library and
// for the -baseline build.
func runGroups(o options, out, progress io.Writer) (err error) {
	where := circumstances{command: o.command, machine: describeMachine(o.dirs),
		idle: awaitQuiet()}
	lines, closeLines, err := openLines(o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeLines()) }()
	var columns []*groupsColumn
	for _, system := range o.systems {
		columns = append(columns, &groupsColumn{system: system, groups: o.groups[0]})
	}
	for _, groups := range o.groups[1:] {
		columns = append(columns, &groupsColumn{system: o.systems[0], groups: groups})
		if o.baseline != "" {
			columns = append(columns, &groupsColumn{system: systems.NameBaseline, groups: groups})
		}
	}
	order := slices.Clone(columns)
	for round := 1; round <= o.rounds; round++ {
		for _, c := range order {
			fmt.Fprintf(progress, "round %d of %d: %s, %d groups\n", round, o.rounds, c.system, c.groups)
			r, err := measureFleet(o, c.system, c.groups, round)
			if err == nil {
				err = lines.Encode(r)
			}
			if err != nil {
				return err
			}
			c.results = append(c.results, r)
		}
		slices.Reverse(order)
	}
	if o.json == "-" {
		return nil
	}
	where.idle = min(where.idle, idleShare())
	s := section{name: "groups", text: where.String() + "\n" + groupsTable(columns)}
	return s.show(o, out)
}

// groupsRows are the rows of the report, which shows medians. An empty format means a whole number.
var groupsRows = []struct {
	label, format string
	value         func(groupsResult) float64
}{
	{"from the start until all are led", "%.1f s",
		func(r groupsResult) float64 { return r.Led.Seconds() }},
	{"light load: writes per second", "", func(r groupsResult) float64 { return r.LightPerSecond }},
	{"CPU time per write", "%.0f us", func(r groupsResult) float64 { return r.LightCPUPerWrite }},
	{"full load: writes per second", "", func(r groupsResult) float64 { return r.WritesPerSecond }},
	{"their p99", "%.0f ms", func(r groupsResult) float64 { return r.P99 / 1000 }},
	{"CPU time per write", "%.0f us", func(r groupsResult) float64 { return r.CPUPerWrite }},
	{"idle after that: cores", "%.3f", func(r groupsResult) float64 { return r.IdleCores }},
	{"goroutines", "", func(r groupsResult) float64 { return float64(r.Goroutines) }},
	{"all heap and stacks, per replica", "%.1f KB",
		func(r groupsResult) float64 { return float64(r.LiveBytes) / float64(1000*members*r.Groups) }},
	{"from `kill -9` until every group has taken a write", "%.2f s",
		func(r groupsResult) float64 { return r.Failover.Seconds() }},
	{"from the restart until all have caught up", "%.1f s",
		func(r groupsResult) float64 { return r.Restart.Seconds() }},
	{"one busy group writes, MiB", "",
		func(r groupsResult) float64 { return float64(r.PressedBytes) / (1 << 20) }},
	{"its leader's directory during the first half of that, MiB at most", "",
		func(r groupsResult) float64 { return float64(r.PeakDiskBytes[0]) / (1 << 20) }},
	{"during the second half", "",
		func(r groupsResult) float64 { return float64(r.PeakDiskBytes[1]) / (1 << 20) }},
}

func groupsTable(columns []*groupsColumn) string {
	var b strings.Builder
	row := func(label string, field func(*groupsColumn) string) {
		b.WriteString("| " + label + " |")
		for _, c := range columns {
			b.WriteString(" " + field(c) + " |")
		}
		b.WriteByte('\n')
	}
	row("groups", func(c *groupsColumn) string {
		return thousands(float64(c.groups)) + ", " + c.system
	})
	b.WriteString(strings.Repeat("|---", len(columns)+1) + "|\n")
	for _, one := range groupsRows {
		row(one.label, func(c *groupsColumn) string {
			var values []float64
			for _, r := range c.results {
				if v := one.value(r); v != 0 {
					values = append(values, v)
				}
			}
			switch v := testbed.Median(values); {
			case v == 0:
				return "" // not measured
			case one.format == "":
				return thousands(v)
			default:
				return fmt.Sprintf(one.format, v)
			}
		})
	}
	row("failed writes while all processes ran, in all rounds", func(c *groupsColumn) string {
		failed := 0.0
		for _, r := range c.results {
			failed += float64(r.Failed)
		}
		return thousands(failed)
	})
	return b.String()
}
