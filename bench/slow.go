package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// slowSystems are the libraries that -slow compares.
var slowSystems = []string{systems.NameTCP, systems.NameEtcd, systems.NameDragonboat, systems.NameHashicorp}

// The time after a fault is measured in slowSteps equal steps. A rate is the mean of rateSteps of them.
const (
	slowSteps = 30
	rateSteps = 5
)

// slowRun is what happened to one group whose leader became slow.
type slowRun struct {
	// healthy is the number of writes per second before the fault, and steps has that number for each step after it.
	healthy float64
	steps   []float64
	// replacedAfter is the number of seconds from the fault until another member led. It is infinite if none did.
	replacedAfter float64
	failed        uint64
}

func mean(values []float64) (sum float64) {
	for _, v := range values {
		sum += v / float64(len(values))
	}
	return sum
}

// runSlow makes the leader of each library slow in each way, and reports the writes per second before and after.
func runSlow(o options, out, progress io.Writer) error {
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), idle: awaitQuiet()}
	table := testbed.TableHeader("the leader has", "library", "writes a second, before", "at the end", "share",
		"new leader after", "failed writes")
	for _, name := range o.slow {
		runs := map[string][]slowRun{}
		for round := range o.rounds {
			for _, i := range rand.Perm(len(o.systems)) {
				system := o.systems[i]
				r, err := measureSlow(system, slowdowns[name], o)
				if err != nil {
					return fmt.Errorf("%s, with slow %s: %w", system, name, err)
				}
				fmt.Fprintf(progress, "%s, round %d, %s: %.0f writes a second, then %.0f\n", name, round+1, system, r.healthy, r.steps)
				runs[system] = append(runs[system], r)
			}
		}
		label := slowdowns[name].label
		for _, system := range o.systems {
			table += slowRow(label, system, runs[system])
			label = ""
		}
	}
	where.idle = min(where.idle, idleShare())
	return section{name: "slow", text: where.String() + versions(o.systems) + "\n" + table}.show(o, out)
}

// slowRow shows the median rates of the runs, how many have replaced the leader and when, and the sum of their failed writes.
func slowRow(label, system string, runs []slowRun) string {
	var healthy, final, replacedAfter []float64
	var failed uint64
	for _, r := range runs {
		healthy = append(healthy, r.healthy)
		final = append(final, mean(r.steps[slowSteps-rateSteps:]))
		if !math.IsInf(r.replacedAfter, 1) {
			replacedAfter = append(replacedAfter, r.replacedAfter)
		}
		failed += r.failed
	}
	before, after, replaced := testbed.Median(healthy), testbed.Median(final), "none"
	if len(replacedAfter) > 0 {
		replaced = fmt.Sprintf("%.0f to %.0f s, in %d of %d rounds",
			slices.Min(replacedAfter), slices.Max(replacedAfter), len(replacedAfter), len(runs))
	}
	return testbed.TableRow(label, system, thousands(before), thousands(after), fmt.Sprintf("%.2f", after/before),
		replaced, thousands(float64(failed)))
}

// measureSlow starts a group, loads it, and slows its leader. At the end, all members must have every acknowledged write.
func measureSlow(system string, fault slowdown, o options) (r slowRun, err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, o.dirs.RemoveAll()) }()
	o.separateLinks = fault.needsProxies
	c, err := startCluster(system, o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	l := slowLoad{cluster: c, cell: o.cells[0], step: o.time / slowSteps}
	if _, _, err := l.measure(o.warm); err != nil {
		return r, err
	}
	var leader *process
	if r.healthy, leader, err = l.measure(rateSteps * l.step); err != nil {
		return r, err
	}
	heal, err := fault.begin(c, leader, o)
	if err != nil {
		return r, err
	}
	if err := errors.Join(l.watch(leader, &r), heal(), l.end()); err != nil {
		return r, err
	}
	states, err := askAll(c.members, control.Request{Op: control.OpState})
	for _, s := range states {
		r.failed += s.Unknown
	}
	return r, errors.Join(err, c.agree())
}

// slowLoad keeps clients writing in the process of a healthy follower. If the library does not forward writes, the
// clients run in the leader's process, and move with the leadership.
type slowLoad struct {
	*cluster
	cell workload.Cell
	step time.Duration
	// host is the process that has the clients. It is nil before the first measurement.
	host *process
}

// watch measures the steps that follow a fault of the given member.
func (l *slowLoad) watch(slow *process, r *slowRun) error {
	began := time.Now()
	r.replacedAfter = math.Inf(1)
	for i := range time.Duration(slowSteps) {
		rate, leader, err := l.measure(max(l.step/2, (i+1)*l.step-time.Since(began)))
		if err != nil {
			return err
		}
		r.steps = append(r.steps, rate)
		if leader != slow {
			r.replacedAfter = min(r.replacedAfter, time.Since(began).Seconds())
		}
	}
	return nil
}

// measure returns the writes per second during d, and the member that leads afterwards.
func (l *slowLoad) measure(d time.Duration) (rate float64, leader *process, err error) {
	if err := l.placeClients(); err != nil {
		return 0, nil, err
	}
	before, err := l.host.ask(control.Request{Op: control.OpUsage})
	if err != nil {
		return 0, nil, err
	}
	began := time.Now()
	<-time.After(d)
	after, err := l.host.ask(control.Request{Op: control.OpUsage})
	if err != nil {
		return 0, nil, err
	}
	rate = float64(after.Usage.Ops-before.Usage.Ops) / time.Since(began).Seconds()
	leader, err = l.leader()
	return rate, leader, err
}

func (l *slowLoad) placeClients() error {
	forwards := l.system != systems.NameHashicorp
	if forwards && l.host != nil {
		return nil
	}
	host, err := l.leader()
	if err != nil || host == l.host {
		return err
	}
	if forwards {
		host = l.members[(slices.Index(l.members, host)+1)%members]
	}
	if err := l.end(); err != nil {
		return err
	}
	l.host = host
	_, err = host.ask(control.Request{Op: control.OpLoad, Cell: l.cell, Forward: true, CountFailures: true})
	return err
}

func (l *slowLoad) end() (err error) {
	if l.host != nil {
		_, err = l.host.ask(control.Request{Op: control.OpMeasure, Forward: true})
	}
	return err
}

func parseSlowdowns(list string) ([]string, error) {
	names := strings.Split(list, ",")
	for _, name := range names {
		if _, known := slowdowns[name]; !known {
			return nil, fmt.Errorf("%q is unknown: there are links, cpu and disk", name)
		}
	}
	return names, nil
}
