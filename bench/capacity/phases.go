//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// phase is one row of the table.
type phase struct {
	// name labels the row, and id names the profiles.
	name, id string
	// unit is the unit of observation.done.
	unit string
	// prepare, if set, runs before the phase, and is not measured.
	prepare func(*group, context.Context) error
	run     func(*group, context.Context, *observation) error
}

var (
	loadPhase  = phase{name: "load", id: "load", unit: "records", run: (*group).load}
	checkPhase = phase{name: "check", id: "check", prepare: (*group).eraseBackup, run: (*group).check}
)

// operations are the phases after the puts and gets. The kill comes first, when the member has the most to replay.
var operations = []phase{
	{name: "restart after `kill -9`", id: "kill", run: restartAfter(syscall.SIGKILL)},
	{name: "restart after a clean stop", id: "restart", run: restartAfter(syscall.SIGTERM)},
	{name: "refill", id: "refill", prepare: (*group).emptyFollower, run: (*group).refill},
	{name: "comparison", id: "comparison", run: (*group).compare},
	{name: "snapshots under load", id: "snapshots", unit: "puts", run: (*group).snapshotUnderLoad},
	{name: "backup", id: "backup", unit: "bytes", run: (*group).backup},
	{name: "restore", id: "restore", run: (*group).restore},
	checkPhase,
}

const (
	// loaders is enough to keep the members busy while a command is on its way.
	loaders = 3
	// samples is how many records the check reads from each member.
	samples  = 1000
	checkers = 25
	// maxAttempts ends a load whose command fails every time.
	maxAttempts = 100
)

func (g *group) load(ctx context.Context, o *observation) error {
	return g.loadRange(ctx, o, 0, g.count)
}

// loadRange writes the records with from <= number < before, and waits until every member has applied them. It repeats a
// command that fails.
func (g *group) loadRange(ctx context.Context, o *observation, from, before int) error {
	var next atomic.Int64
	err := together(loaders, func(int) error {
		batch := make([]record, 0, g.batch)
		for {
			first := from + int(next.Add(int64(g.batch))) - g.batch
			if first >= before {
				return nil
			}
			batch = batch[:0]
			for i := first; i < min(first+g.batch, before); i++ {
				batch = append(batch, g.at(i))
			}
			for attempt := 1; ; attempt++ {
				err := g.system.write(ctx, g.leader.Load(), batch...)
				if err == nil {
					break
				}
				g.countFailure("load", o, err)
				if attempt == maxAttempts || !sleep(ctx, time.Duration(attempt)*pollEvery) {
					return err
				}
			}
			o.done.Add(int64(len(batch)))
		}
	})
	if err == nil {
		err = g.awaitReads(ctx)
	}
	o.note = testbed.Thousands(int64(float64(o.done.Load())/time.Since(o.began).Seconds())) + " records/s"
	return err
}

// restartAfter returns a phase that stops a follower with a signal. Its duration begins with the new process.
func restartAfter(signal syscall.Signal) func(*group, context.Context, *observation) error {
	return func(g *group, ctx context.Context, o *observation) error {
		m := g.follower()
		// A member that fails while it stops is started nevertheless, so that the later phases are measured.
		stopped := m.stop(ctx, signal)
		o.note = fmt.Sprintf("%s; the stop took %.1f s", m.id, time.Since(o.began).Seconds())
		return errors.Join(stopped, g.startAgain(ctx, m, o))
	}
}

func (g *group) startAgain(ctx context.Context, m *member, o *observation) error {
	o.began = time.Now()
	if err := m.start(g.system.command(m)); err != nil {
		return err
	}
	return g.awaitRead(ctx, m)
}

func (g *group) emptyFollower(ctx context.Context) error {
	m := g.follower()
	return errors.Join(m.stop(ctx, syscall.SIGKILL), erase(m.data()), g.system.readmit(ctx, g.leader.Load(), m))
}

// refill starts the empty follower, and waits until it serves a read and votes again.
func (g *group) refill(ctx context.Context, o *observation) error {
	m := g.follower()
	o.note = m.id
	if err := g.startAgain(ctx, m, o); err != nil {
		return err
	}
	return poll(ctx, func() error {
		s, err := g.system.status(ctx, g.leader.Load())
		if err == nil && s.NoVote > 0 {
			err = errors.New("the member does not vote yet")
		}
		return err
	})
}

func (g *group) compare(ctx context.Context, o *observation) error {
	o.note = "all three are equal"
	return g.system.compare(ctx, g.leader.Load())
}

// snapshotUnderLoad lets the leader and a follower take a snapshot, and all members compare their states, while the
// clients put as fast as they can.
func (g *group) snapshotUnderLoad(ctx context.Context, o *observation) error {
	var finished atomic.Bool
	var clients sync.WaitGroup
	for range g.clients {
		clients.Go(func() {
			for !finished.Load() {
				err := g.system.put(ctx, g.at(g.random()))
				g.countFailure("snapshots under load", o, err)
				if err == nil {
					o.done.Add(1)
				}
			}
		})
	}
	err := cmp.Or(g.system.snapshot(ctx, g.leader.Load()), g.system.snapshot(ctx, g.follower()))
	if err == nil {
		err = g.system.compare(ctx, g.leader.Load())
	}
	finished.Store(true)
	clients.Wait()
	o.note = testbed.Thousands(int64(float64(o.done.Load())/time.Since(o.began).Seconds())) + " puts/s"
	if failed := o.failedWrites.Load(); err == nil && failed > 0 {
		return fmt.Errorf("%d writes have failed", failed)
	}
	return err
}

func (g *group) backupFile() string { return filepath.Join(g.dirs.Of(0), g.name, "backup") }

func (g *group) backup(ctx context.Context, o *observation) error {
	f, err := os.Create(g.backupFile())
	if err != nil {
		return err
	}
	err = errors.Join(g.system.backup(ctx, g.leader.Load(), syncingWriter{f, &o.done}), f.Sync(), f.Close())
	o.note = testbed.Thousands(o.done.Load()/megabyte) + " MB"
	return err
}

// restore restores the backup, and waits until every member serves it. It first writes a record that the backup lacks,
// so that the count of the records shows whether the state was replaced.
func (g *group) restore(ctx context.Context, o *observation) error {
	if err := g.system.write(ctx, g.leader.Load(), g.at(g.count)); err != nil {
		return err
	}
	o.began = time.Now()
	if err := g.system.restore(ctx, g.leader.Load(), g.backupFile()); err != nil {
		g.surplus = 1
		return err
	}
	return g.awaitReads(ctx)
}

func (g *group) eraseBackup(context.Context) error { return erase(g.backupFile()) }

// check compares the count and a sample of the records of every member with what was loaded.
func (g *group) check(ctx context.Context, o *observation) error {
	o.note = "the count, and " + testbed.Thousands(samples) + " records of each member"
	for _, m := range g.members {
		if g.name == nameDisk && diskBytes(filepath.Join(m.data(), "typed-state")) == 0 {
			return fmt.Errorf("member %s does not keep its state on disk", m.id)
		}
		if count, err := g.system.count(ctx, m); err != nil {
			return err
		} else if count != g.count+g.surplus {
			return fmt.Errorf("member %s has %d records instead of %d", m.id, count, g.count+g.surplus)
		}
		err := together(checkers, func(int) error {
			for range samples / checkers {
				want := g.at(g.random())
				if value, err := g.system.read(ctx, m, want.Key); err != nil {
					return err
				} else if !bytes.Equal(value, want.Value) {
					return fmt.Errorf("member %s has %x under the key %s instead of %x", m.id, value, want.Key, want.Value)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
