package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// regionTrips are the round-trip times of -regions: across a continent, and between two continents.
var regionTrips = []time.Duration{40 * time.Millisecond, 150 * time.Millisecond}

// regionRows are the latencies that -regions measures.
var regionRows = []struct {
	label    string
	cell     cell
	follower bool
}{
	{"read on the leader", cell{kindRead, 0, 64}, false},
	{"read on a follower", cell{kindRead, 0, 64}, true},
	{"read on a follower, by the leader's lease", cell{kindLease, 0, 64}, true},
	{"write on the leader", cell{kindWrite, 128, 64}, false},
	{"write through a follower", cell{kindWrite, 128, 64}, true},
}

// bulkCell is the workload that measures bandwidth. It keeps 8 MiB in flight, twice the default replication window. A
// write through a follower takes two round trips, so it needs that much to fill the window.
var bulkCell = cell{kindWrite, 16 << 10, 512}

const (
	// addRate is the background load, in writes per second, while a voter is being added.
	addRate   = 20_000
	addWithin = 30 * time.Second
)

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
	c, err := startCluster(nameJraft, o)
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
		column = append(column, figure{row.label, fmt.Sprintf("%.2f RT", m.P50/micros(o.delay))})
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
	return append(column, figure{bulkCell.label() + ": on the leader, through a follower",
		fmt.Sprintf("%.0f, %.0f MiB/s (%.2f)", rates[0], rates[1], rates[1]/rates[0])}), nil
}

// measureAdd adds a far voter to a busy group whose members are close to each other.
func measureAdd(o options) (f figure, err error) {
	near := o
	near.delay = 0
	c, err := startCluster(nameJraft, near)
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
		_, err = c.members[members].ask(request{Op: opStart})
	}
	if err != nil {
		return f, err
	}
	a, err := leader.ask(request{Op: opAdd, Peers: []peer{far}, Rate: addRate})
	return figure{"`Add` of a far voter at 20,000 writes/s", fmt.Sprintf("%.2f s", a.Took.Seconds())},
		err
}

// add returns how long it takes to add p as a voter under load. The load runs at the given rate in commands per second,
// and starts one second earlier.
func (s *jraft) add(p peer, rate float64) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), addWithin)
	ended := make(chan struct{})
	defer func() { cancel(); <-ended }()
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			s.flood(128, rate, floodWarm)
		}
	}()
	<-time.After(time.Second)
	began := time.Now()
	_, err := s.node.ChangePeers(ctx, node.Add(raft.Peer{ID: raft.PeerID(p.ID), Addr: p.Addr}))
	return time.Since(began), err
}
