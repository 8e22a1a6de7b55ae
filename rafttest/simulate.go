package rafttest

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/record"
)

// Simulate tests the state machine in the fault simulator that tests the library itself. It runs one simulated group
// for each seed, starting with seed 1. While clients send commands to all members, the members crash, lose power and
// restart, messages are lost and delayed, disks fail, snapshots and backups are taken, sent and restored, and the
// membership changes. Ten simulated seconds take about a tenth of a second. The same seed always gives the same run.
//
// Clients send commands for less than ten simulated seconds, so use lifetimes of at most a second to test expiry. The
// members' clocks are skewed, some by hours, so the timestamps of entries may jump that far ahead.
//
// Simulate needs [WithCommands]. Use [WithModel] to check the results. At the end Simulate runs all checks of
// [Group.SameState]. A failure names the bug, a few commands that expose it, and the command line that reproduces it.
//
// The environment variable RAFTTEST_SEEDS overrides the number of seeds, and RAFTTEST_SEED selects a single seed. The
// race detector makes runs ten times slower, so with it only an eighth of the seeds run.
//
// Several seeds run at the same time. So the given functions may be called concurrently, and the state machines must
// not share anything, such as a directory. [WithOptions] has no effect, and an [fsm.LeaderWatcher] is not called.
func Simulate(t *testing.T, seeds int, machine func() fsm.StateMachine, opts ...Option) {
	t.Helper()
	if failure := simulate(t, t.Log, seeds, machine, opts...); failure != "" {
		t.Fatal("rafttest: " + failure)
	}
}

// simulate implements [Simulate]. It returns the failure message of the lowest seed that fails. If no seed fails, it
// logs any warnings and a summary, and returns "".
func simulate(t *testing.T, log func(...any), seeds int, machine func() fsm.StateMachine, opts ...Option) string {
	t.Helper()
	s := &settings{machine: machine}
	for _, o := range opts {
		o(s)
	}
	if s.command == nil {
		return "Simulate has no commands: use rafttest.WithCommands"
	}
	if inBubble(t) {
		return "Simulate has its own virtual time: call it outside of synctest.Test"
	}
	watchdog.tests.Add(1)
	defer watchdog.tests.Add(-1)
	sample := machine()
	s.command = withAlarms(sample, s.command)
	discard(sample)
	from, n := uint64(1), uint64(max(seeds, 1))
	if raceDetector {
		n = (n + 7) / 8
	}
	if one := envNumber(seedVariable); one != 0 {
		from, n = one, 1
	} else if all := envNumber(seedsVariable); all != 0 {
		n = all
	}
	found, reports, noted := make([]mistake, n), make([]record.Report, n), make([]notes, n)
	var next, stop atomic.Uint64
	stop.Store(n)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < stop.Load(); i = next.Add(1) - 1 {
				one := newSimulation(s, from+i)
				inVirtualTime(t, func() { found[i] = one.check() })
				if found[i].text != "" {
					stop.Store(0)
					return
				}
				reports[i], noted[i] = one.report, one.notes
			}
		})
	}
	workers.Wait()
	for i := range found {
		if seed := from + uint64(i); found[i].text != "" {
			return found[i].shrink(t) + replay(t, seed, fmt.Sprintf("%s=%d ", seedVariable, seed))
		}
	}
	for _, n := range new(notes).add(slices.Concat(noted...)...) {
		log(n.String())
	}
	log("rafttest: " + summarizeReports(reports))
	return ""
}

// summarizeReports returns a line with the totals of all seeds, for go test -v.
func summarizeReports(reports []record.Report) string {
	var all record.Report
	for i := range reports {
		r := &reports[i]
		all.Virtual += r.Virtual
		all.Writes += r.Writes
		all.Crashes += r.Crashes
		all.Elections += r.Elections
		all.Snapshots.Saves += r.Snapshots.Saves
		all.Snapshots.Starts += r.Snapshots.Starts
		all.Snapshots.Installs += r.Snapshots.Installs
		all.Snapshots.Restored += r.Snapshots.Restored
	}
	return fmt.Sprintf("no mistake found in %v of %d groups: %d commands succeeded, %d members "+
		"crashed, %d leaders were elected, %d snapshots were taken, %d restored at a start, %d "+
		"installed from another member, %d backups restored", all.Virtual.Round(time.Second),
		len(reports), all.Writes, all.Crashes, all.Elections, all.Snapshots.Saves,
		all.Snapshots.Starts, all.Snapshots.Installs, all.Snapshots.Restored)
}

// inVirtualTime runs f in a synctest bubble, and tolerates goroutines that the state machines leave behind.
func inVirtualTime(t *testing.T, f func()) {
	done := false
	defer func() {
		if done {
			// Ignore the panic with which synctest.Test reports leftover goroutines.
			_ = recover()
		}
	}()
	synctest.Test(t, func(*testing.T) {
		f()
		done = true
	})
}

// mistake is a bug that a simulation has found. Its text is empty if there is none.
type mistake struct {
	text string
	// log holds the Raft log whose replay exposes the bug, so that it can be minimized. It is nil if the bug was not
	// found by a replay.
	log *checker
}

// shrink spends up to five seconds looking for a shorter log that exposes the same bug. It returns the failure message
// for the shortest log that it has found.
func (m mistake) shrink(t *testing.T) (text string) {
	if m.log == nil {
		return m.text
	}
	// Spend at most five seconds of real time on shortening the failing log. Start the timer here, because inside the
	// synctest bubble it would use the virtual clock.
	var late atomic.Bool
	defer time.AfterFunc(5*time.Second, func() { late.Store(true) }).Stop()
	inVirtualTime(t, func() { text = m.log.shrink(m.text, late.Load) })
	return text
}
