//go:build linux

package main

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// measureGrowth loads the records in steps, each with its own row and profiles, and then checks them.
func (g *group) measureGrowth() {
	for from := 0; from < g.count; from += g.growth {
		if !g.measurePhase(loadStep(from, min(from+g.growth, g.count))) {
			return
		}
	}
	g.measurePhase(checkPhase)
}

// loadStep returns a phase that loads the records with from <= number < before, and notes the average member's usage.
func loadStep(from, before int) phase {
	run := func(g *group, ctx context.Context, o *observation) error {
		start := g.usage()
		err := g.loadRange(ctx, o, from, before)
		end := g.usage()
		o.note += fmt.Sprintf("; per member %.1f s of CPU, %s MB read, %s MB written",
			float64(end.cpuTicks-start.cpuTicks)/100/groupSize,
			testbed.Thousands((end.readBytes-start.readBytes)/megabyte/groupSize),
			testbed.Thousands((end.writtenBytes-start.writtenBytes)/megabyte/groupSize))
		return err
	}
	return phase{name: "load to " + testbed.Thousands(int64(before)), id: fmt.Sprint("load", before), unit: "records", run: run}
}

// usage is what the processes of a group have used since they started. Reads from the page cache don't count.
type usage struct{ cpuTicks, readBytes, writtenBytes int64 }

func (g *group) usage() (sum usage) {
	for _, m := range g.members {
		counters := m.readProc("io")
		sum.cpuTicks += m.cpuTicks()
		sum.readBytes += numberAfter(counters, "read_bytes:")
		sum.writtenBytes += numberAfter(counters, "write_bytes:")
	}
	return sum
}
