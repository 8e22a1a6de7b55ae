package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// The first argument of the processes that the benchmark starts.
const (
	memberCommand = "member"
	echoCommand   = "echo"
	grpcCommand   = "grpc-echo"
)

func main() {
	if err := run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
		os.Exit(1)
	}
}

func run(args []string, in io.Reader, out, progress io.Writer) error {
	if len(args) > 0 && args[0] == echoCommand {
		return runEcho(in, out)
	}
	if len(args) > 0 && args[0] == grpcCommand {
		return runGRPC(in, out)
	}
	if len(args) > 0 && args[0] == memberCommand {
		o, err := parseMember(args[1:])
		if err != nil {
			return err
		}
		return runMember(o, in, out)
	}
	o, err := parseOptions(args, progress)
	if err != nil {
		return err
	}
	if o.overload {
		return runOverload(o, out, progress)
	}
	if o.regions {
		return runRegions(o, out, progress)
	}
	return runAll(o, out, progress)
}

func parseMember(args []string) (o memberOptions, err error) {
	f := flag.NewFlagSet(memberCommand, flag.ContinueOnError)
	f.StringVar(&o.system, "system", "", "what to run")
	f.StringVar(&o.id, "id", "", "of this member")
	f.StringVar(&o.dir, "dir", "", "its data")
	f.StringVar(&o.cpuProfile, "cpuprofile", "", "file")
	f.StringVar(&o.memProfile, "memprofile", "", "file")
	return o, f.Parse(args)
}

// options are those of the command.
type options struct {
	systems    []string
	cells      []cell
	rounds     int
	warm, time time.Duration
	dir        string
	json       string
	cpuProfile string
	memProfile string
	delay      time.Duration // of a round trip between two members
	follower   bool          // the clients are in a follower's process
	leases     bool
	regions    bool
	overload   bool
	peers      bool
	timeline   bool
	before     string
	write      string
	command    string // what the report says it was measured with
}

func parseOptions(args []string, usage io.Writer) (o options, err error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(usage)
	cells := f.String("cells", defaultCells, "what to measure: BYTESxCLIENTS (writes), "+
		"rCLIENTS (reads), lCLIENTS (reads by lease), mBYTESxCLIENTS (nine reads to one write)")
	systems := f.String("systems", nameJraft+","+strings.Join(ideals[:], ","),
		"what to compare")
	f.IntVar(&o.rounds, "rounds", 3, "how often to measure everything; the table has medians")
	f.DurationVar(&o.time, "time", 2*time.Second, "how long to measure each cell")
	f.DurationVar(&o.warm, "warm", 500*time.Millisecond, "how long to load the group before that")
	f.StringVar(&o.dir, "dir", "", "`directory` for data, on the disk to measure; "+
		"default: the temporary directory")
	f.StringVar(&o.json, "json", "", "write each measurement as a line of JSON to this file; "+
		"-: to standard output, instead of the table")
	f.StringVar(&o.cpuProfile, "cpuprofile", "", "CPU profile of each member of "+
		nameJraft+"; the member's id is added to the name")
	f.StringVar(&o.memProfile, "memprofile", "", "profile of the allocations of each member of "+
		nameJraft+"; the member's id is added to the name")
	f.DurationVar(&o.delay, "delay", 0, "round trip between two members, added by a proxy; "+
		nameJraft+" only")
	f.BoolVar(&o.follower, "follower", false, "run the clients in a follower's process; "+
		nameJraft+" only")
	f.BoolVar(&o.regions, "regions", false, "instead, count the round trips of reads and writes, and "+
		"add a far voter: at 40 and 150 ms, or at -delay")
	f.BoolVar(&o.overload, "overload", false, "instead, offer "+nameJraft+" ten times what it can "+
		"take, and fail if it does not keep its promises")
	f.BoolVar(&o.peers, "peers", false, "compare with other libraries: other defaults for "+
		"-systems and -cells, and a report instead of the table")
	f.BoolVar(&o.timeline, "timeline", false, "show the latency of writes over time: one round of "+
		"a minute of "+timelineCell+" in "+nameJraft+", if nothing else is asked for")
	f.StringVar(&o.before, "before", "", "with -timeline: show it below that of an earlier run, "+
		"from the `file` that its -json has written")
	f.StringVar(&o.write, "write", "", "with -peers, -timeline or -regions: write the report and its "+
		"picture into PERFORMANCE.md in this `directory`")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if err := o.complete(f); err != nil {
		return o, err
	}
	if f.NArg() > 0 || o.rounds < 1 || o.time <= 0 || o.warm < 0 {
		return o, errors.New("need -rounds of 1 or more, a positive -time, and no other arguments")
	}
	if o.peers && o.timeline || o.write != "" && !o.peers && !o.timeline && !o.regions {
		return o, errors.New("-write needs either -peers or -timeline, not both, or -regions")
	}
	if o.cells, err = parseCells(*cells); err != nil {
		return o, err
	}
	o.leases = slices.ContainsFunc(o.cells, func(c cell) bool { return c.Kind == kindLease })
	if o.delay < 0 || (o.delay > 0 || o.follower) && *systems != nameJraft {
		return o, errors.New("-delay and -follower are for -systems " + nameJraft +
			", and -delay can't be negative")
	}
	o.systems, err = parseSystems(*systems)
	return o, err
}

// complete notes the command, and sets the flags that have other defaults in a report.
func (o *options) complete(f *flag.FlagSet) error {
	given := map[string]bool{}
	o.command = "go run ."
	f.Visit(func(one *flag.Flag) {
		given[one.Name] = true
		switch one.Name {
		case "dir", "json", "before": // paths say nothing to other readers
		case "peers", "timeline", "regions", "follower":
			o.command += " -" + one.Name
		default:
			o.command += " -" + one.Name + " " + one.Value.String()
		}
	})
	var defaults map[string]string
	switch {
	case o.peers:
		defaults = map[string]string{"systems": strings.Join(peerSystems, ","), "cells": peerCells}
	case o.timeline:
		defaults = map[string]string{
			"systems": nameJraft, "cells": timelineCell, "rounds": "1", "time": "1m",
		}
	case o.regions:
		defaults = map[string]string{"systems": nameJraft, "time": "3s"}
	case o.delay > 0 || o.follower:
		defaults = map[string]string{"systems": nameJraft}
	}
	for name, value := range defaults {
		if !given[name] {
			if err := f.Set(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// runAll measures everything and removes its data.
func runAll(o options, out, progress io.Writer) (err error) {
	if o.dir, err = os.MkdirTemp(o.dir, "jraft-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	where := circumstances{command: o.command, machine: describeMachine(o.dir), idle: 1}
	if o.peers || o.timeline {
		where.idle = idleShare()
	}
	var clusters []*cluster
	defer func() {
		for _, c := range clusters {
			err = errors.Join(err, c.stop())
		}
	}()
	for _, name := range o.systems {
		c, err := startCluster(name, o)
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	lines, closeLines, err := openLines(o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeLines()) }()
	var all []measurement
	for round := range o.rounds {
		fmt.Fprintf(progress, "round %d of %d", round+1, o.rounds)
		for _, c := range clusters {
			leader, err := c.leader()
			if err != nil {
				return err
			}
			fmt.Fprintf(progress, "; %s leads %s", leader.id, c.system)
		}
		fmt.Fprintln(progress)
		some, err := measureRound(o, clusters, round+1, lines)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	if o.json == "-" {
		return nil
	}
	if o.peers || o.timeline {
		return report(o, out, all, where)
	}
	return writeTable(out, all)
}

func openLines(o options, out io.Writer) (*json.Encoder, func() error, error) {
	switch o.json {
	case "":
		return json.NewEncoder(io.Discard), func() error { return nil }, nil
	case "-":
		return json.NewEncoder(out), func() error { return nil }, nil
	}
	f, err := os.Create(o.json)
	if err != nil {
		return nil, nil, err
	}
	return json.NewEncoder(f), f.Close, nil
}

// measureRound measures the machine, and then each cell in all systems before the next cell: so a
// disturbance affects all systems.
func measureRound(
	o options, clusters []*cluster, round int, lines *json.Encoder,
) (all []measurement, err error) {
	note := func(m measurement) error {
		m.Round = round
		all = append(all, m)
		return lines.Encode(m)
	}
	limits, err := measureLimits(o, round)
	if err == nil {
		err = note(limits)
	}
	if err != nil {
		return nil, err
	}
	for _, one := range o.cells {
		order := slices.Clone(clusters)
		if round%2 == 0 {
			slices.Reverse(order)
		}
		for _, c := range order {
			if one.onOwn() && slices.Contains(ideals[:], c.system) {
				continue
			}
			m, err := c.run(one, o)
			if err == nil {
				err = note(m)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}
