package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// refillPause is how long each client of -refill waits between two writes. Eight clients then write about 300 times a
// second.
const refillPause = 24 * time.Millisecond

// refillRates are the values of the leader's Snapshot.BytesPerSecond that -refill compares.
var refillRates = [...]struct {
	label          string
	bytesPerSecond int64
}{{"the default, which adapts", 0}, {"fixed at 16 MiB/s", 16 << 20}}

// refilled is the service whose follower -refill erases.
type refilled struct {
	*cluster
	o      options
	leader *process
	// follower is an index in members.
	follower int
}

// refill is the measurement of one empty member that catches up.
type refill struct {
	bytes int64
	// received is how long the member took to receive the snapshot, and caughtUp is how long it took to catch up fully.
	// Both are measured from the start of its process.
	received, caughtUp time.Duration
	before, meanwhile  workload.Sample
}

// refillRows defines the rows of the report on how an empty member catches up. Each row shows the median over all
// rounds.
var refillRows = []struct {
	label, format string
	value         func(refill) float64
}{
	{"the snapshot", "%.0f MB", func(r refill) float64 { return float64(r.bytes) / 1e6 }},
	{"until the member has received it", "%.1f s", func(r refill) float64 { return r.received.Seconds() }},
	{"until the member has caught up, and votes", "%.1f s", func(r refill) float64 { return r.caughtUp.Seconds() }},
	{"writes per second meanwhile", "%.0f", func(r refill) float64 { return r.meanwhile.OpsPerSecond }},
	{"p99 of writes before", "%.1f ms", func(r refill) float64 { return r.before.P99 / 1000 }},
	{"p99 of writes meanwhile", "%.1f ms", func(r refill) float64 { return r.meanwhile.P99 / 1000 }},
}

// runRefill measures how long an empty member of a service takes to catch up, and how that affects writes.
func runRefill(o options, out, progress io.Writer) error {
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), idle: awaitQuiet()}
	all, err := measureRefills(o, progress)
	if err != nil {
		return err
	}
	lines := figures{"| `Snapshot.BytesPerSecond` |", "|---|"}
	for i, rounds := range all {
		lines.add(refillRates[i].label, refillColumn(rounds...))
	}
	where.idle = min(where.idle, idleShare())
	return section{name: "refill", text: where.String() + "\n" + strings.Join(lines, "\n") + "\n"}.show(o, out)
}

func refillColumn(rounds ...refill) (column []figure) {
	for _, row := range refillRows {
		var values []float64
		for _, r := range rounds {
			values = append(values, row.value(r))
		}
		column = append(column, figure{row.label, fmt.Sprintf(row.format, testbed.Median(values))})
	}
	return column
}

// measureRefills starts a service, and repeatedly erases a follower and measures how it catches up. Each round tries
// every snapshot transfer rate in refillRates. The service's data is removed at the end.
func measureRefills(o options, progress io.Writer) (all [len(refillRates)][]refill, err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return all, err
	}
	defer func() { err = errors.Join(err, o.dirs.RemoveAll()) }()
	l := &refilled{o: o}
	if l.cluster, err = startCluster(systems.NameService, o); err != nil {
		return all, err
	}
	defer func() { err = errors.Join(err, l.stop()) }()
	if l.leader, err = l.cluster.leader(); err != nil {
		return all, err
	}
	l.keys, l.follower = o.keys, (slices.Index(l.members, l.leader)+1)%members
	if err := l.grow(); err != nil {
		return all, err
	}
	// Take two snapshots, because the log is compacted only up to the second-newest snapshot. That forces an empty
	// member to install a snapshot instead of replaying the log.
	write, snapshot := control.Request{Op: control.OpFill, Count: 1, Cell: o.cells[0]}, control.Request{Op: control.OpSnapshot}
	first, err := l.leader.askEach(control.Request{Op: control.OpTune}, snapshot, write, snapshot, control.Request{Op: control.OpStatus})
	if err != nil {
		return all, err
	}
	for range o.rounds {
		for _, i := range rand.Perm(len(refillRates)) {
			r, err := l.refill(refillRates[i].bytesPerSecond)
			if err != nil {
				return all, err
			}
			fmt.Fprintln(progress, refillRates[i].label, refillColumn(r))
			all[i] = append(all[i], r)
		}
	}
	last, errLeader := l.leader.ask(control.Request{Op: control.OpStatus})
	sent, errClients := l.clients.ask(control.Request{Op: control.OpState})
	return all, cmp.Or(errLeader, errClients, undisturbed(last.Term-first.Term, sent.Unknown), l.agree())
}

// refill erases the follower, and lets it catch up while the clients write to the two other members.
func (l *refilled) refill(bytesPerSecond int64) (r refill, err error) {
	if _, err := l.leader.ask(control.Request{Op: control.OpTune, Bytes: bytesPerSecond}); err != nil {
		return r, err
	}
	if err := cmp.Or(l.members[l.follower].stop(), os.RemoveAll(memberDir(l.system, l.peers[l.follower].ID, l.o))); err != nil {
		return r, err
	}
	load := control.Request{
		Op: control.OpLoad, Cell: l.o.cells[0], For: l.o.warm, Pause: refillPause, Spread: refillPause, Count: l.keys,
		Peers: slices.Delete(slices.Clone(l.peers), l.follower, l.follower+1), Forward: true,
	}
	if r.before, _, err = l.clients.during(load, func() error { <-time.After(l.o.time); return nil }); err != nil {
		return r, err
	}
	r.meanwhile, r.caughtUp, err = l.clients.during(load, func() error {
		began := time.Now()
		if err := l.relaunch(l.follower, l.o); err != nil {
			return err
		}
		at, err := l.members[l.follower].await("the transfer", func(r control.Replica) bool { return r.Snapshot > 0 })
		if err != nil {
			return err
		}
		r.bytes, r.received = at.Bytes, time.Since(began)
		return l.catchUp(l.follower)
	})
	return r, err
}

func (l *refilled) grow() error {
	_, err := l.leader.ask(control.Request{Op: control.OpFill, Count: l.keys, Cell: l.o.cells[0]})
	for i := range members {
		err = cmp.Or(err, l.catchUp(i))
	}
	return err
}

// catchUp polls until the member has reached the leader's applied index from the previous poll, and the leader counts
// every voter toward the quorum again.
func (l *refilled) catchUp(member int) error {
	var leader control.Answer
	return poll("catching up", func() (bool, error) {
		target := leader
		a, err := l.members[member].ask(control.Request{Op: control.OpStatus})
		if err == nil {
			leader, err = l.leader.ask(control.Request{Op: control.OpStatus})
		}
		return target.Term > 0 && a.Replica.Applied >= target.Replica.Applied &&
			leader.Replica.NoVote == 0, err
	})
}

func undisturbed(elections, failed uint64) error {
	if elections+failed == 0 {
		return nil
	}
	return fmt.Errorf("there were %d elections, and %d writes have failed", elections, failed)
}
