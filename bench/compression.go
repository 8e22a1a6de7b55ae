package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// compressionLinks are the networks that -compression measures.
var compressionLinks = []struct {
	label          string
	bytesPerSecond int
}{{"10 Mbit/s", 10_000_000 / 8}, {"loopback", 0}}

// runCompression compares performance with compression off and on, for each network speed and each kind of command. It
// uses only the first implementation in the -systems flag.
func runCompression(o options, out, progress io.Writer) error {
	off := o.systems[0]
	on := off + systems.SuffixDeflate
	if !systems.IsJraft(on) {
		return fmt.Errorf("-compression is for -systems %s or %s", systems.NameTCP, systems.NameJraft)
	}
	clients, bytes := o.cells[0].Clients, workload.MeanJSONBytes()
	o.systems = []string{off, on}
	o.cells = []workload.Cell{
		{Kind: workload.KindJSON, Bytes: bytes, Clients: clients},
		{Kind: workload.KindRandom, Bytes: bytes, Clients: clients},
	}
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), idle: awaitQuiet()}
	lines := []string{
		"| link | commands x clients | writes per second: off, on | ratio | p99 in ms: off, on | CPU time per write in us: off, on |",
		"|---|---|---|---|---|---|",
	}
	for _, link := range compressionLinks {
		fmt.Fprintln(progress, link.label)
		o.bandwidth = link.bytesPerSecond
		all, err := measureLink(o)
		if err != nil {
			return fmt.Errorf("%s: %w", link.label, err)
		}
		p := comparison{all: all}
		for _, c := range o.cells {
			lines = append(lines, fmt.Sprintf("| %s | %v | %s; %s | %.2f | %.1f; %.1f | %.0f; %.0f |", link.label, c,
				thousands(p.median(c, off, opsPerSecond)), thousands(p.median(c, on, opsPerSecond)),
				p.median(c, on, opsPerSecond)/p.median(c, off, opsPerSecond), p.median(c, off, p99)/1000, p.median(c, on, p99)/1000,
				p.median(c, off, cpu), p.median(c, on, cpu)))
		}
	}
	where.idle = min(where.idle, idleShare())
	return section{name: "compression", text: where.String() + "\n" + strings.Join(lines, "\n") + "\n"}.show(o, out)
}

// measureLink starts one Raft group for each implementation in o.systems, with the bandwidth limit in o. It measures
// the groups alternately for several rounds, and then removes their data.
func measureLink(o options) (all []measurement, err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return nil, err
	}
	var groups []*cluster
	defer func() {
		for _, g := range groups {
			err = errors.Join(err, g.stop())
		}
		err = errors.Join(err, o.dirs.RemoveAll())
	}()
	for _, system := range o.systems {
		g, err := startCluster(system, o)
		if err != nil {
			return nil, err
		}
		groups = append(groups, g)
	}
	for round := range o.rounds {
		for _, c := range o.cells {
			for _, i := range rand.Perm(len(groups)) {
				m, err := groups[i].run(c, o)
				if err != nil {
					return nil, err
				}
				m.Round = round + 1
				all = append(all, m)
			}
		}
	}
	return all, nil
}
