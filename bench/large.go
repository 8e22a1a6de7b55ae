package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// large is the service with many keys that -large measures.
type large struct {
	*cluster
	o        options
	progress io.Writer
	leader   *process
	// follower is the index in members of the member that gets restarted.
	follower int
	column   []figure
	// failed counts the failed writes.
	failed uint64
	// earlierCampaigns counts the elections that the follower started before its restarts.
	earlierCampaigns uint64
}

// runLarge runs the -large benchmark once for each number of keys. It fails if an election happens or a write fails.
func runLarge(o options, out, progress io.Writer) error {
	where := circumstances{command: o.command, machine: describeMachine(cmp.Or(o.dir, os.TempDir())),
		idle: idleShare()}
	lines := figures{"| keys |", "|---|"}
	for _, keys := range o.keys {
		column, err := measureLarge(o, keys, progress)
		if err != nil {
			return fmt.Errorf("%d keys: %w (so far: %v)", keys, err, column)
		}
		lines.add(thousands(float64(keys)), column)
	}
	where.idle = min(where.idle, idleShare())
	return section{name: "large", text: where.String() + "\n" + strings.Join(lines, "\n") + "\n"}.
		show(o, out)
}

// measureLarge starts a new service, fills it with the given number of keys, runs the -large measurements, and removes
// the data.
func measureLarge(o options, keys int, progress io.Writer) (_ []figure, err error) {
	if o.dir, err = os.MkdirTemp(o.dir, "jraft-bench-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	l := &large{o: o, progress: progress}
	if l.cluster, err = startCluster(nameService, o); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.stop()) }()
	if l.leader, err = l.cluster.leader(); err != nil {
		return nil, err
	}
	l.keys, l.follower = keys, (slices.Index(l.members, l.leader)+1)%members
	first, err := l.leader.ask(request{Op: opStatus})
	if err != nil {
		return nil, err
	}
	campaigns, err := l.campaigns()
	if err != nil {
		return nil, err
	}
	for _, step := range []func() error{l.grow, l.underLoad, l.agree, l.verify, l.pause, l.restore} {
		if err := step(); err != nil {
			return l.column, err
		}
	}
	last, err := l.leader.ask(request{Op: opStatus})
	if err != nil {
		return l.column, err
	}
	now, err := l.campaigns()
	elections := max(last.Term-first.Term, now-campaigns)
	l.note("elections; failed writes", "%d; %d", elections, l.failed)
	return l.column, cmp.Or(err, undisturbed(elections, l.failed))
}

func undisturbed(elections, failed uint64) error {
	if elections+failed == 0 {
		return nil
	}
	return fmt.Errorf("there were %d elections, and %d writes have failed", elections, failed)
}

func (l *large) note(label, format string, args ...any) {
	l.column = append(l.column, figure{label, fmt.Sprintf(format, args...)})
	fmt.Fprintf(l.progress, "%d keys: %s: %s\n", l.keys, label, l.column[len(l.column)-1].value)
}

// campaigns returns how many elections all members together have started.
func (l *large) campaigns() (uint64, error) {
	sum := l.earlierCampaigns
	for _, p := range l.members {
		a, err := p.ask(request{Op: opStatus})
		if err != nil {
			return 0, err
		}
		sum += a.Replica.Elections
	}
	return sum, nil
}

func (l *large) grow() error {
	_, err := l.leader.ask(request{Op: opFill, Count: l.keys, Cell: l.o.cells[0]})
	for i := range members {
		err = cmp.Or(err, l.catchUp(i))
	}
	return err
}

// underLoad runs each step while the clients write. A member that is down gets no requests, as
// behind a load balancer.
func (l *large) underLoad() error {
	others := slices.Delete(slices.Clone(l.peers), l.follower, l.follower+1)
	snapshot := func(p *process) func() error {
		return func() error { _, err := p.ask(request{Op: opSnapshot}); return err }
	}
	for _, step := range []struct {
		label   string
		servers []peer
		run     func() error
	}{
		{"only the load", l.peers, func() error { <-time.After(l.o.time); return nil }},
		{"a snapshot on the leader", l.peers, snapshot(l.leader)},
		{"a snapshot on a follower", l.peers, snapshot(l.members[l.follower])},
		{"`Verify`", l.peers, l.verify},
		{"a follower restarts, and catches up", others, func() error { return l.restart(false) }},
		{"an empty member catches up", others, func() error { return l.restart(true) }},
	} {
		s, took, err := l.clients.during(request{
			Op: opLoad, Cell: l.o.cells[0], For: l.o.warm, Peers: step.servers, Count: l.keys,
			Forward: true,
		}, step.run)
		if err != nil {
			return fmt.Errorf("%s: %w", step.label, err)
		}
		l.note(step.label, "%.1f s; %s; %.0f, %.0f ms", took.Seconds(), thousands(s.OpsPerSecond),
			s.P99/1000, s.Max/1000)
	}
	state, err := l.clients.ask(request{Op: opState})
	l.failed = state.Unknown
	return err
}

// verify compares the members' states, and repeats the comparison until it includes every member.
func (l *large) verify() error {
	return poll("the comparison of all states", func() (bool, error) {
		a, err := l.leader.ask(request{Op: opVerify})
		return a.Replica.Agreed == members, err
	})
}

// restart shuts the follower down, starts it again, and waits until it has caught up.
func (l *large) restart(empty bool) error {
	err := l.stopFollower()
	if err == nil && empty {
		err = os.RemoveAll(memberDir(l.system, l.peers[l.follower].ID, l.o))
	}
	if err == nil {
		err = l.relaunch(l.follower, l.o)
	}
	if err == nil {
		err = l.catchUp(l.follower)
	}
	return err
}

func (l *large) stopFollower() error {
	p := l.members[l.follower]
	a, err := p.ask(request{Op: opStatus})
	l.earlierCampaigns += a.Replica.Elections
	return errors.Join(err, p.stop())
}

// catchUp polls until the member has reached the leader's applied index from the previous poll, and the leader counts
// every voter toward the quorum again.
func (l *large) catchUp(member int) error {
	var leader answer
	return poll("catching up", func() (bool, error) {
		target := leader
		a, err := l.members[member].ask(request{Op: opStatus})
		if err == nil {
			leader, err = l.leader.ask(request{Op: opStatus})
		}
		return target.Term > 0 && a.Replica.Applied >= target.Replica.Applied &&
			leader.Replica.NoVote == 0, err
	})
}

// pause measures the state machine's Snapshot call, which blocks commands when a snapshot begins.
func (l *large) pause() error {
	var pauses []float64
	for range 21 {
		a, err := l.leader.ask(request{Op: opPin})
		if err != nil {
			return err
		}
		pauses = append(pauses, micros(a.Took))
	}
	l.note("the pause of a snapshot", "%.0f us", middleOf(pauses))
	return nil
}

// restore measures how long the follower takes to start from a snapshot that covers its whole log, without any load.
func (l *large) restore() error {
	_, err := l.members[l.follower].ask(request{Op: opSnapshot})
	if err = cmp.Or(err, l.stopFollower()); err != nil {
		return err
	}
	began := time.Now()
	if err := l.relaunch(l.follower, l.o); err != nil {
		return err
	}
	p := l.members[l.follower]
	at, err := p.await("the restore", func(r replica) bool {
		return r.Snapshot > 0 && r.Applied >= r.Snapshot
	})
	if err != nil {
		return err
	}
	took := time.Since(began)
	a, err := p.ask(request{Op: opPeak})
	l.note("the snapshot", "%.0f MiB", mebibytes(at.Bytes))
	l.note("from the start until it is restored", "%.2f s", took.Seconds())
	l.note("peak resident memory until then", "%.0f MiB", mebibytes(a.Peak.Resident))
	return err
}
