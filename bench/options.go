package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

type options struct {
	// forwarding selects that report, and followerCommit starts jraft with that option.
	forwarding, followerCommit bool

	systems    []string
	cells      []workload.Cell
	rounds     int
	warm, time time.Duration
	dirs       testbed.Dirs
	json       string
	cpuProfile string
	memProfile string
	delay      time.Duration // the round-trip time between two members
	follower   bool          // the clients are in a follower's process
	leases     bool
	limit      int64 // the snapshot transfer limit, in bytes per second
	regions    bool
	overload   bool
	peers      bool
	timeline   bool
	servers    bool
	sustain    bool
	compress   bool
	refill     bool
	writes     uint64
	keys       int
	etcd       string
	groups     []int
	idle       time.Duration
	baseline   string
	before     string
	write      string
	command    string // the command line that the report shows

	// bandwidth limits the messages of all members together, in bytes per second. Zero means no limit.
	bandwidth int
	// electionTimeout is the value of control.Request.ElectionTimeout.
	electionTimeout time.Duration
	// recovery has the flags of -recovery.
	recovery recoveryOptions
	// slow names the slowdowns that -slow measures.
	slow []string
	// separateLinks sends all messages through proxies that can delay the links of one member.
	separateLinks bool
}

func parseOptions(args []string, usage io.Writer) (o options, err error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(usage)
	cells := f.String("cells", defaultCells, "what to measure: BYTESxCLIENTS (writes), "+
		"rCLIENTS (reads), lCLIENTS (reads by lease), mBYTESxCLIENTS (nine reads to one write), "+
		"aBYTESxWRITES (asynchronous writes in flight), oBYTESxWRITES (the same, each applied once), "+
		"fBYTESxCLIENTS and frCLIENTS (writes and reads on a follower), "+
		"kBYTESxCLIENTS (writes to servers, with idempotency keys)")
	names := f.String("systems", systems.NameJraft+","+strings.Join(systems.Ideals[:], ","),
		"what to compare")
	f.IntVar(&o.rounds, "rounds", 3, "how often to measure everything; the table has medians")
	f.DurationVar(&o.time, "time", 2*time.Second, "how long to measure each cell")
	f.DurationVar(&o.warm, "warm", 500*time.Millisecond, "how long to load the group before that")
	o.dirs.DefineFlag(f)
	f.StringVar(&o.json, "json", "", "write each measurement as a line of JSON to this file; "+
		"-: to standard output, instead of the table")
	f.StringVar(&o.cpuProfile, "cpuprofile", "", "CPU profile of each member of "+
		systems.NameJraft+"; the member's id is added to the name")
	f.StringVar(&o.memProfile, "memprofile", "", "profile of the allocations of each member of "+
		systems.NameJraft+"; the member's id is added to the name")
	f.DurationVar(&o.delay, "delay", 0, "round trip between two members, added by a proxy; "+
		systems.NameJraft+" only")
	f.BoolVar(&o.follower, "follower", false, "run the clients in a follower's process; "+
		systems.NameJraft+" only")
	f.StringVar(&o.baseline, "baseline", "", "also measure "+systems.NameJraft+
		", or with -servers the service, in this `program`, which is bench as built with another version")
	f.IntVar(&o.keys, "keys", 10000, "with -servers and -refill: how many keys the service has")
	o.defineReports(f)
	o.recovery.defineFlags(f)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if err := errors.Join(o.complete(f), o.dirs.Check()); err != nil {
		return o, err
	}
	if f.NArg() > 0 || o.rounds < 1 || o.keys < 1 || o.time <= 0 || o.warm < 0 {
		return o, errors.New("need -rounds and -keys of 1 or more, a positive -time, and no other arguments")
	}
	reports := len(slices.DeleteFunc([]bool{
		o.peers, o.timeline, o.regions, o.groups != nil, o.servers, o.sustain, o.compress, o.refill, o.slow != nil, o.forwarding,
		o.recovery.selected,
	}, func(asked bool) bool { return !asked }))
	if reports > 1 || (o.write != "" && reports == 0) {
		return o, errors.New("ask for at most one of -peers, -timeline, -regions, -groups, -servers, " +
			"-sustain, -compression, -refill, -recovery, -forwarding and -slow; -write needs one")
	}
	if o.cells, err = parseCells(*cells); err != nil {
		return o, err
	}
	o.leases = slices.ContainsFunc(o.cells, func(c workload.Cell) bool { return c.Kind == workload.KindLease })
	if o.delay < 0 || ((o.delay > 0 || o.follower) && *names != systems.NameJraft) {
		return o, errors.New("-delay and -follower are for -systems " + systems.NameJraft +
			", and -delay can't be negative")
	}
	o.systems, err = parseSystems(*names, o.servers)
	if err == nil && o.recovery.selected {
		return o, o.completeRecovery()
	}
	if o.baseline != "" && o.servers {
		o.systems = append(o.systems, systems.NameServiceBaseline)
	} else if o.baseline != "" {
		o.systems = append(o.systems, systems.NameBaseline)
		if slices.Contains(o.systems, systems.NameTCP) {
			o.systems = append(o.systems, systems.NameBaselineTCP)
		}
	}
	return o, err
}

// defineReports defines the flags that select another report than the default table.
func (o *options) defineReports(f *flag.FlagSet) {
	f.BoolVar(&o.regions, "regions", false, "instead, count the round trips of reads and writes, and "+
		"add a far voter: at 40 and 150 ms, or at -delay")
	f.BoolVar(&o.forwarding, "forwarding", false, "instead, write on a follower of each library, and of "+systems.NameJraft+
		" with FollowerCommit: on loopback and at 2 and 40 ms, or at -delay")
	f.BoolVar(&o.overload, "overload", false, "instead, offer "+systems.NameJraft+" ten times what it can "+
		"take, and fail if it does not keep its promises")
	f.BoolVar(&o.peers, "peers", false, "compare with other libraries: other defaults for "+
		"-systems and -cells, and a report instead of the table")
	f.BoolVar(&o.timeline, "timeline", false, "show the latency of writes over time: one round of "+
		"a minute of "+timelineCell+" in "+systems.NameJraft+", if nothing else is asked for")
	f.BoolVar(&o.servers, "servers", false, "instead, compare a typed service with etcd's server, "+
		"through TLS")
	f.StringVar(&o.etcd, "etcd", "", "with -servers: etcd's `program`; default: build the version in go.mod")
	f.BoolVar(&o.sustain, "sustain", false, "instead, load a typed service through package client with more idempotency "+
		"keys than its table holds, kill its leader, and fail if a write is refused or applied twice")
	f.BoolVar(&o.compress, "compression", false, "instead, write JSON and random bytes without and with compression, "+
		"at 10 Mbit/s and on loopback; -cells sets only the number of clients")
	f.BoolVar(&o.refill, "refill", false, "instead, let an empty member of a typed service catch up beside a light load, "+
		"at the default rate and at a fixed one")
	f.Func("slow", "instead, make the leader of each library slow for -time: a `list` of links, cpu and disk",
		func(list string) (err error) {
			o.slow, err = parseSlowdowns(list)
			return err
		})
	f.Uint64Var(&o.writes, "writes", defaultKeyLimit+defaultKeyLimit/10, "with -sustain: how many writes")
	f.StringVar(&o.before, "before", "", "with -timeline: show it below that of an earlier run, "+
		"from the `file` that its -json has written")
	f.StringVar(&o.write, "write", "", "with a flag that asks for a report: write the "+
		"report into PERFORMANCE.md of this `directory`, such as ../docs, or into ../bench/RESULTS.md from there")
	f.Func("groups", "instead, start, load, idle, kill and restart three processes with so many "+
		"groups: a `list` like 1000,10000", func(list string) (err error) {
		o.groups, err = parseNumbers(list)
		return err
	})
	f.DurationVar(&o.idle, "idle", 0, "with -groups: how long they rest before their cost is "+
		"measured; default: as long as each library needs to fall asleep")
}

// complete records the command line, which the report shows. Then it sets each omitted flag to its default for the
// selected kind of benchmark.
func (o *options) complete(f *flag.FlagSet) error {
	given := map[string]bool{}
	o.command = "go run ."
	f.Visit(func(one *flag.Flag) {
		given[one.Name] = true
		switch one.Name {
		case "dir", "json", "before", "etcd": // local paths mean nothing to the report's readers
		case "baseline":
			o.command += " -baseline ./" + filepath.Base(o.baseline) // a bare name would be looked up in PATH
		case "slow":
			o.command += " -slow " + strings.Join(o.slow, ",")
		case "groups":
			o.command += " -groups " + strings.ReplaceAll(strings.Trim(fmt.Sprint(o.groups), "[]"), " ", ",")
		case "peers", "timeline", "regions", "follower", "servers", "sustain", "compression", "refill", "recovery", "forwarding":
			o.command += " -" + one.Name
		default:
			o.command += " -" + one.Name + " " + one.Value.String()
		}
	})
	if _, err := testbed.ReadLimits(o.dirs.Of(0)); err == nil {
		o.command = "go run ./volumes" + os.Getenv(testbed.VolumeFlagsEnv) + " /tmp/v " + o.command + " -dir=/tmp/v/{1,2,3}"
	}
	var defaults map[string]string
	switch {
	case o.peers:
		defaults = map[string]string{"systems": strings.Join(peerSystems, ","), "cells": peerCells}
	case o.timeline:
		defaults = map[string]string{
			"systems": systems.NameJraft, "cells": timelineCell, "rounds": "1", "time": "1m",
		}
	case o.groups != nil:
		defaults = map[string]string{
			"systems": systems.NameJraft + "," + systems.NameTCP + "," + systems.NameDragonboat,
			// Warm up for longer than any group stays at a reduced heartbeat rate.
			"cells": "128x4096", "time": "10s", "warm": "6s",
		}
	case o.servers:
		defaults = map[string]string{
			"systems": strings.Join(serverSystems, ","), "cells": serverCells, "time": "3s",
		}
	case o.sustain:
		defaults = map[string]string{"cells": "k128x256"}
	case o.compress:
		defaults = map[string]string{"systems": systems.NameTCP, "cells": "0x64", "time": "3s"}
	case o.refill:
		defaults = map[string]string{"keys": "1000000", "cells": "128x8", "time": "3s"}
	case o.recovery.selected:
		defaults = map[string]string{"systems": strings.Join(recoverySystems, ","), "cells": "128x500"}
	case o.slow != nil:
		defaults = map[string]string{"systems": strings.Join(slowSystems, ","), "cells": "2048x64", "time": "30s", "warm": "5s"}
	case o.forwarding:
		defaults = map[string]string{"systems": systems.NameJraft, "cells": "128x1,128x64"}
	case o.regions:
		defaults = map[string]string{"systems": systems.NameJraft, "time": "3s"}
	case o.delay > 0 || o.follower:
		defaults = map[string]string{"systems": systems.NameJraft}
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

func parseNumbers(list string) (numbers []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is not a positive number", text)
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}
