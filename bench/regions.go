package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// regionTrips are the round-trip times of -regions: across a continent, and between two continents.
var regionTrips = []time.Duration{40 * time.Millisecond, 150 * time.Millisecond}

// regionRows are the latencies that -regions measures.
var regionRows = []struct {
	label    string
	cell     workload.Cell
	follower bool
}{
	{"read on the leader", workload.Reads(64), false},
	{"read on a follower", workload.Reads(64), true},
	{"read on a follower, by the leader's lease", workload.Cell{Kind: workload.KindLease, Bytes: 0, Clients: 64}, true},
	{"write on the leader", workload.Writes(128, 64), false},
	{"write through a follower", workload.Writes(128, 64), true},
}

// bulkCell is the workload that measures bandwidth. It keeps 8 MiB in flight, twice the default replication window. A
// write through a follower takes two round trips, so it needs that much to fill the window.
var bulkCell = workload.Writes(16<<10, 512)

// addRate is the background load, in writes per second, while a voter is being added.
const addRate = 20_000

// figure is one field of a table.
type figure struct{ label, value string }

// figures are the lines of a Markdown table that grows by columns. It must be initialized with the two header lines.
type figures []string

func (t *figures) add(title string, column []figure) {
	(*t)[0] += " " + title + " |"
	(*t)[1] += "---|"
	for i, f := range column {
		if 2+i == len(*t) {
			*t = append(*t, "| "+f.label+" |")
		}
		(*t)[2+i] += " " + f.value + " |"
	}
}

// runRegions measures how network distance affects a group, and then removes the data of the run.
func runRegions(o options, out, progress io.Writer) (err error) {
	root, err := o.dirs.MkdirTemp("jraft-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.RemoveAll()) }()
	where := circumstances{command: o.command, machine: describeMachine(root), idle: awaitQuiet()}
	trips := regionTrips
	if o.delay > 0 {
		trips = []time.Duration{o.delay}
	}
	lines := figures{"| round trip (RT) |", "|---|"}
	for _, trip := range trips {
		fmt.Fprintf(progress, "round trips of %v\n", trip)
		o.delay, o.dirs = trip, root.Join(trip.String())
		column, err := measureCalls(o)
		if err != nil {
			return err
		}
		o.dirs = root.Join(trip.String() + "-add")
		add, err := measureAdd(o)
		if err != nil {
			return err
		}
		lines.add(fmt.Sprintf("%d ms", trip.Milliseconds()), append(column, add))
	}
	where.idle = min(where.idle, idleShare())
	s := section{name: "regions", text: where.String() + "\n" + strings.Join(lines, "\n") + "\n"}
	return s.show(o, out)
}

// measureCalls measures a group whose members are equally far apart.
func measureCalls(o options) (column []figure, err error) {
	o.leases, o.warm = true, max(o.warm, 4*o.delay)
	c, err := startCluster(systems.NameJraft, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	for _, row := range regionRows {
		o.follower = row.follower
		m, err := c.run(row.cell, o)
		if err != nil {
			return nil, err
		}
		column = append(column, figure{row.label, fmt.Sprintf("%.2f RT", m.P50/workload.Micros(o.delay))})
	}
	var rates [2]float64
	for i := range rates {
		o.follower = i == 1
		m, err := c.run(bulkCell, o)
		if err != nil {
			return nil, err
		}
		rates[i] = m.OpsPerSecond * float64(bulkCell.Bytes) / (1 << 20)
	}
	return append(column, figure{bulkCell.Label() + ": on the leader, through a follower",
		fmt.Sprintf("%.0f, %.0f MiB/s (%.2f)", rates[0], rates[1], rates[1]/rates[0])}), nil
}

// measureAdd adds a far voter to a busy group whose members are close to each other.
func measureAdd(o options) (f figure, err error) {
	near := o
	near.delay = 0
	c, err := startCluster(systems.NameJraft, near)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	leader, err := c.leader()
	if err != nil {
		return f, err
	}
	// Apply the whole simulated round-trip time to the messages sent to the new voter. Its responses travel over
	// connections that have no delay.
	far, err := c.launch(o, o.delay, 0)
	if err == nil {
		_, err = c.members[members].ask(control.Request{Op: control.OpStart})
	}
	if err != nil {
		return f, err
	}
	a, err := leader.ask(control.Request{Op: control.OpAdd, Peers: []control.Peer{far}, Rate: addRate})
	return figure{"`Add` of a far voter at 20,000 writes/s", fmt.Sprintf("%.2f s", a.Took.Seconds())},
		err
}
