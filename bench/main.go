package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"

	"github.com/jraft-go/jraft/bench/internal/systems"
)

// These are the subcommands with which the benchmark starts its child processes.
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
		o.Fatal = func(err error) { log.Fatalln(err) }
		return systems.RunMember(o, in, out)
	}
	if len(args) > 0 && args[0] == installCommand {
		return runInstall(args[1:], out, progress)
	}
	if len(args) > 0 && args[0] == restartCommand {
		return runRestart(args[1:], out, progress)
	}
	if len(args) > 0 && args[0] == restartHostCommand {
		return systems.RunRestart(args[1:], out)
	}
	o, err := parseOptions(args, progress)
	if err != nil {
		return err
	}
	if o.overload {
		return runOverload(o, out, progress)
	}
	if o.forwarding {
		return runForwarding(o, out, progress)
	}
	if o.regions {
		return runRegions(o, out, progress)
	}
	if len(o.groups) > 0 {
		return runGroups(o, out, progress)
	}
	if o.sustain {
		return runSustain(o, out, progress)
	}
	if o.compress {
		return runCompression(o, out, progress)
	}
	if o.refill {
		return runRefill(o, out, progress)
	}
	if o.recovery.selected {
		return runRecovery(o, out, progress)
	}
	if o.slow != nil {
		return runSlow(o, out, progress)
	}
	return runAll(o, out, progress)
}

func parseMember(args []string) (o systems.MemberOptions, err error) {
	f := flag.NewFlagSet(memberCommand, flag.ContinueOnError)
	f.StringVar(&o.System, "system", "", "what to run")
	f.StringVar(&o.ID, "id", "", "of this member")
	f.StringVar(&o.Dir, "dir", "", "its data")
	f.IntVar(&o.Groups, "groups", 0, "how many to host; 0: one, without a host")
	f.StringVar(&o.Addr, "addr", systems.AnyPort, "to listen at")
	f.BoolVar(&o.Recovery, "recovery", false, "take snapshots only on request, and accept changes of the members")
	f.StringVar(&o.Etcd, "etcd", "", "the program")
	f.StringVar(&o.CPUProfile, "cpuprofile", "", "file")
	f.StringVar(&o.MemProfile, "memprofile", "", "file")
	return o, f.Parse(args)
}

// runAll measures everything and removes its data.
func runAll(o options, out, progress io.Writer) (err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.dirs.RemoveAll()) }()
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), idle: 1}
	o, where.more = withEtcd(o, progress)
	if o.peers || o.timeline || o.servers {
		where.idle = awaitQuiet()
	}
	all, err := measureAll(o, out, progress)
	if err != nil {
		return err
	}
	if o.json == "-" {
		return nil
	}
	if o.peers || o.timeline || o.servers {
		return report(o, out, all, where)
	}
	return writeTable(out, all)
}

// measureAll starts a cluster of each implementation, measures all rounds, and stops the clusters. They must be stopped
// before the report samples the machine's background load, because even idle members use CPU time.
func measureAll(o options, out, progress io.Writer) (all []measurement, err error) {
	var clusters []*cluster
	defer func() {
		for _, c := range clusters {
			err = errors.Join(err, c.stop())
		}
	}()
	for _, name := range o.systems {
		c, err := startCluster(name, o)
		if err != nil {
			return nil, err
		}
		clusters = append(clusters, c)
		if o.servers {
			if err := c.fill(o.keys); err != nil {
				return nil, err
			}
		}
	}
	lines, closeLines, err := openLines(o, out)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeLines()) }()
	for round := range o.rounds {
		fmt.Fprintf(progress, "round %d of %d", round+1, o.rounds)
		for _, c := range clusters {
			leader, err := c.leader()
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(progress, "; %s leads %s", leader.id, c.system)
		}
		fmt.Fprintln(progress)
		some, err := measureRound(o, clusters, round+1, lines)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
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

// measureRound measures the machine's raw performance, and then each workload. It runs a workload on all
// implementations before it starts the next workload, so that a disturbance affects them alike. It shuffles the order
// of the implementations, because a measurement also depends on what ran before it.
func measureRound(
	o options, clusters []*cluster, round int, lines *json.Encoder,
) (all []measurement, err error) {
	note := func(m measurement) error {
		m.Round = round
		all = append(all, m)
		return lines.Encode(m)
	}
	if !o.servers {
		limits, err := measureLimits(o, round)
		if err == nil {
			err = note(limits)
		}
		if err != nil {
			return nil, err
		}
	}
	order := slices.Clone(clusters)
	for _, one := range o.cells {
		rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, c := range order {
			if !systems.Supports(c.system, one) ||
				(o.peers && systems.UsesTLS(c.system) && !slices.Contains(tlsCells, one)) {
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
