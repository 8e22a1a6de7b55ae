package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
)

// defaultKeyLimit is how many idempotency keys a group remembers by default.
const defaultKeyLimit = 1 << 20

// runSustain sends o.writes writes through package client to a service with the default limits on idempotency keys.
// Halfway it kills and restarts the leader. It fails if a write is refused, fails, is lost or is applied twice.
func runSustain(o options, out, progress io.Writer) (err error) {
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), idle: awaitQuiet()}
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.dirs.RemoveAll()) }()
	c, err := startCluster(systems.NameServiceSustain, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()

	s, took, err := c.clients.during(control.Request{Op: control.OpLoad, Cell: o.cells[0], Forward: true}, func() error {
		if err := c.awaitWrites(o.writes/2, progress); err != nil {
			return err
		}
		if err := c.restartLeader(o, progress); err != nil {
			return err
		}
		return c.awaitWrites(o.writes, progress)
	})
	if err != nil {
		return err
	}
	sent, err := c.clients.ask(control.Request{Op: control.OpState})
	if err != nil {
		return err
	}
	tried, err := c.clients.ask(control.Request{Op: control.OpStatus})
	if err != nil {
		return err
	}
	// Check that no write has failed, and that the members have applied exactly as many writes as were acknowledged.
	if err := cmp.Or(sustained(sent.Unknown, tried.Attempts), c.agree()); err != nil {
		return err
	}

	lines := figures{"| load |", "|---|"}
	lines.add(o.cells[0].String(), []figure{
		{"writes with keys, each applied once", thousands(float64(sent.Written))},
		{"as a multiple of the default table", fmt.Sprintf("%.2f", float64(sent.Written)/defaultKeyLimit)},
		{"time; writes per second", fmt.Sprintf("%.0f s; %s", took.Seconds(), thousands(s.OpsPerSecond))},
		{"latency: p50, p99, longest", fmt.Sprintf("%.0f, %.0f, %.0f ms", s.P50/1000, s.P99/1000, s.Max/1000)},
		{"attempts that were retried", thousands(float64(tried.Attempts.Failed))},
		{"refused keys; failed writes", fmt.Sprintf("%d; %d", tried.Attempts.RefusedKeys, sent.Unknown)},
	})
	return section{name: "sustain", text: where.String() + "\n" + strings.Join(lines, "\n") + "\n"}.show(o, out)
}

func sustained(failedWrites uint64, a control.Attempts) error {
	if failedWrites+a.RefusedKeys == 0 {
		return nil
	}
	return fmt.Errorf("%d writes have failed, and %d attempts found the table of keys full", failedWrites, a.RefusedKeys)
}

// awaitWrites waits until the clients have completed the given number of writes. It fails if the clients make no
// progress, or if the service rejects a write because its table of idempotency keys is full.
func (c *cluster) awaitWrites(writes uint64, progress io.Writer) error {
	for done := uint64(0); done < writes; {
		next := min(done+defaultKeyLimit/10, writes)
		err := poll("the writes", func() (bool, error) {
			tried, err := c.clients.ask(control.Request{Op: control.OpStatus})
			if err = cmp.Or(err, sustained(0, tried.Attempts)); err != nil {
				return false, err
			}
			// Poll slowly, because each request for resource usage briefly pauses the clients.
			<-time.After(100 * time.Millisecond)
			a, err := c.clients.ask(control.Request{Op: control.OpUsage})
			done = a.Usage.Ops
			return done >= next, err
		})
		if err != nil {
			return err
		}
		fmt.Fprintln(progress, thousands(float64(done)), "writes")
	}
	return nil
}

// restartLeader ends the leader with SIGKILL, and starts it again once another member leads.
func (c *cluster) restartLeader(o options, progress io.Writer) error {
	leader, err := c.leader()
	if err != nil {
		return err
	}
	fmt.Fprintln(progress, "kill -9", leader.id)
	if err := leader.kill(); err != nil {
		return err
	}
	if _, err := c.leader(); err != nil {
		return err
	}
	return c.relaunch(slices.Index(c.members, leader), o)
}
