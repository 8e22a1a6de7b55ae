package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// forwardingTrips are the round-trip times of -forwarding: on loopback, across zones, and across a continent.
var forwardingTrips = []time.Duration{0, 2 * time.Millisecond, 40 * time.Millisecond}

// forwarders are the columns of -forwarding.
var forwarders = []struct {
	title, system  string
	followerCommit bool
}{
	{"jraft, TCP, `FollowerCommit`", systems.NameTCP, true},
	{"jraft, gRPC, `FollowerCommit`", systems.NameJraft, true},
	{"jraft, TCP", systems.NameTCP, false},
	{"etcd's raft", systems.NameEtcd, false},
	{"dragonboat", systems.NameDragonboat, false},
}

// runForwarding measures writes on a follower, and then removes the data of the run.
func runForwarding(o options, out, progress io.Writer) (err error) {
	root, err := o.dirs.MkdirTemp("jraft-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.RemoveAll()) }()
	where := circumstances{command: o.command, machine: describeMachine(root), idle: awaitQuiet()}
	trips := forwardingTrips
	if o.delay > 0 {
		trips = []time.Duration{o.delay}
	}
	table, rule := "| round trip | bytes x clients |", "|---|---|"
	for _, f := range forwarders {
		table, rule = table+" "+f.title+" |", rule+"--:|"
	}
	table += "\n" + rule + "\n"
	for _, trip := range trips {
		fmt.Fprintf(progress, "round trips of %v\n", trip)
		o.delay, o.dirs = trip, root.Join(trip.String())
		rows, err := measureForwarding(o)
		if err != nil {
			return err
		}
		table += rows
	}
	where.idle = min(where.idle, idleShare())
	return section{name: "forwarding", text: where.String() + "\n" + table}.show(o, out)
}

// measureForwarding returns a row of the table for each cell, at the round-trip time o.delay.
func measureForwarding(o options) (rows string, err error) {
	o.follower = true
	var groups []*cluster
	defer func() {
		for _, c := range groups {
			err = errors.Join(err, c.stop())
		}
	}()
	for i, f := range forwarders {
		own := o
		own.dirs, own.followerCommit = o.dirs.Join(fmt.Sprint(i)), f.followerCommit
		c, err := startCluster(f.system, own)
		if err != nil {
			return "", err
		}
		groups = append(groups, c)
	}
	for _, cell := range o.cells {
		rounds := make([][]measurement, len(groups))
		for range o.rounds {
			for _, i := range rand.Perm(len(groups)) {
				m, err := groups[i].run(cell, o)
				if err != nil {
					return "", err
				}
				rounds[i] = append(rounds[i], m)
			}
		}
		rows += forwardingRow(o.delay, cell, rounds)
	}
	return rows, nil
}

func forwardingRow(trip time.Duration, cell workload.Cell, columns [][]measurement) string {
	distance := "loopback"
	if trip > 0 {
		distance = fmt.Sprintf("%d ms", trip.Milliseconds())
	}
	row := fmt.Sprintf("| %s | %s |", distance, cell.Label())
	for _, rounds := range columns {
		millis := median(rounds, func(m measurement) float64 { return m.P50 / 1000 })
		rate := median(rounds, func(m measurement) float64 { return m.OpsPerSecond })
		row += fmt.Sprintf(" %.1f; %s |", millis, thousands(rate))
	}
	return row + "\n"
}
