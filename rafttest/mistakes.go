package rafttest

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// firstMistake runs all checks of the user's state machine, and returns the message of the first that fails, or "". The
// order matters for the diagnosis. For example, differing results are blamed on the clock only after randomness has
// been ruled out.
func (c *checker) firstMistake() string {
	if c.backup {
		return c.sameMembers()
	}
	first := c.firstReplay()
	c.reference = first
	for i, check := range []func(*replayRun) string{
		c.changesEntries, c.changesResults, c.sharesState, c.savesDifferently, c.dependsOnChance,
		c.dependsOnClock, c.dependsOnZone, c.beginsWithState, c.dependsOnBatches, c.changesWhileSaving,
		c.queryWrites, c.losesState, c.keepsState, c.losesAnswers, c.losesIndex,
		c.readsRealClock, c.dependsOnConnection, c.dependsOnPast,
		c.contradictsModel, c.digestsDiffer, c.losesResults, c.commandsSlip, c.raceIsolatedMethods,
	} {
		if mistake := check(first); mistake != "" {
			c.found = i
			return mistake
		}
	}
	return ""
}

func (c *checker) changesEntries(first *replayRun) string {
	given := first.given
	for _, e := range c.log {
		if e.Kind == raft.EntryConfiguration {
			continue
		}
		if !bytes.Equal(given[0].Data, e.Data) {
			return fmt.Sprintf("the state machine has changed the data of entry %d from %s to %s\n"+
				"The data may be kept, but not changed: change a copy, bytes.Clone(e.Data)",
				e.Index, short(e.Data), short(given[0].Data))
		}
		given = given[1:]
	}
	return ""
}

func (c *checker) changesResults(first *replayRun) string {
	for i, was := range first.results {
		now := resultText(first.machine, c.log[i].Data, first.values[i])
		if now != was && c.log[i].Kind == raft.EntryCommand {
			return fmt.Sprintf("the result of %s has changed from %s to %s while later entries were "+
				"applied\nWhoever gets the result reads it at the same time: let Apply return a copy of what "+
				"it changes", c.event(i), brief(was), brief(now))
		}
	}
	return ""
}

// sharesState checks that applying the log to one state machine does not change the initial state of the next one
// created.
func (c *checker) sharesState(first *replayRun) string {
	return leakedState(first.begun, c.begin().begun)
}

// beginsWithState checks that running the test's members has not changed the initial state of new state machines, for
// example through a global variable.
func (c *checker) beginsWithState(first *replayRun) string { return leakedState(c.empty, first.begun) }

func leakedState(before, now string) string {
	if before == now {
		return ""
	}
	return fmt.Sprintf("a new state machine has the state of an earlier one: %s\n"+
		"After a restart all commands would be applied to it a second time. Let the function given to "+
		"New return an empty state machine each time: no global variables, no files of an earlier run",
		difference(before, now))
}

func (c *checker) savesDifferently(first *replayRun) string {
	const attempts, enough = 20, 16 << 20
	for i := 0; i < attempts && i*len(first.state) < enough; i++ {
		if now := c.stateOf(first.machine); now != first.state {
			return fmt.Sprintf("two snapshots in a row differ: %s\nSnapshot must not change the state, and "+
				"must save equal states equally: maps in the order of their keys, "+
				"slices.Sorted(maps.Keys(m)), and neither times nor random numbers of its own. If equal "+
				"states may be saved differently, use rafttest.WithState", difference(first.state, now))
		}
	}
	return ""
}

func (c *checker) dependsOnChance(first *replayRun) string {
	// Replay the log three times without advancing the virtual clock. If the results differ, the cause must be
	// randomness, because the time is the same.
	for range 3 {
		if d := c.differ(first, c.replay(1), 0); d != "" {
			return "the same log gives different results: " + d + "\nApply must depend only on the state " +
				"and the entry: not on the order of a map (sort the keys), and not on random numbers (put " +
				"them into the command)"
		}
	}
	return ""
}

func (c *checker) dependsOnClock(first *replayRun) string {
	<-time.After(1234567 * time.Microsecond)
	if d := c.differ(first, c.replay(1), 0); d != "" {
		return "the same log gives different results a second later: " + d + "\nThe state must not " +
			"depend on the clock, because every member applies the entry at another time: use the entry's " +
			"Time instead of time.Now"
	}
	return ""
}

func (c *checker) dependsOnBatches(first *replayRun) string {
	if _, ok := first.machine.(fsm.BatchApplier); !ok {
		return ""
	}
	for _, size := range []int{2, 7, len(c.log)} {
		if d := c.differ(first, c.replay(size), 0); d != "" {
			return "the same log gives different results in other batches: " + d + "\nEvery member " +
				"batches the commands differently: ApplyBatch must do the same as if each command came alone"
		}
	}
	return ""
}

// snapshotPoints returns the log lengths at which to test a snapshot and restore: up to 8 evenly spaced ones, plus
// those at which the test has restored a snapshot before.
func (c *checker) snapshotPoints() (all []int) {
	const most = 8
	for i := range most {
		all = append(all, c.numApplied*(i+1)/most)
	}
	for i, e := range c.log[:c.numApplied] {
		if e.restored {
			all = append(all, i+1)
		}
	}
	slices.Sort(all)
	all = slices.Compact(all)
	return slices.DeleteFunc(all, func(n int) bool { return n == 0 })
}

// changesWhileSaving detects a snapshot that shares memory with the live state. It compares a snapshot written at once
// with one written after more entries were applied. It also fills c.saved for later checks.
func (c *checker) changesWhileSaving(first *replayRun) string {
	early, late := c.begin(), c.begin()
	done := 0
	for i, cut := range c.snapshotPoints() {
		c.apply(early, done, cut, 1)
		c.apply(late, done, cut, 1)
		done = append(c.snapshotPoints(), len(c.log))[i+1]
		now, err := save(early.machine)
		if err != nil {
			return fmt.Sprintf("no snapshot can be taken at %s: %v", c.event(cut-1), err)
		}
		c.saved[cut] = now
		saver, err := pin(late.machine)
		if err != nil {
			return fmt.Sprintf("no snapshot can be taken at %s: %v", c.event(cut-1), err)
		}
		c.apply(early, cut, done, 1)
		c.apply(late, cut, done, 1)
		later, err := write(saver)
		if err != nil {
			return fmt.Sprintf("the snapshot at %s can't be saved while later entries are applied: %v",
				c.event(cut-1), err)
		}
		if c.state == nil && now.String() != later.String() {
			return fmt.Sprintf("the snapshot at %s changes when later entries are applied: %s\n"+
				"The Saver writes while Apply continues: let Snapshot copy or encode all that Apply changes",
				c.event(cut-1), difference(now.String(), later.String()))
		}
	}
	early.state = c.stateOf(early.machine)
	if d := c.differ(first, early, 0); d != "" {
		return "the same log gives different results if snapshots are taken: " + d +
			"\nSnapshot must not change the state"
	}
	return ""
}

func (c *checker) losesState(first *replayRun) string {
	return c.restoresBadly(first, false, c.lossAdvice)
}

// lossAdvice tells the user how to fix a snapshot that lacks part of the state. The faulty snapshot was taken after
// applying c.log[:cut].
func (c *checker) lossAdvice(cut int) string {
	t := c.begin()
	typed, ok := t.machine.(typedMachine)
	if !ok {
		return "The snapshot lacks a part of the state, or Restore does: save and set every field that " +
			"Apply uses"
	}
	c.apply(t, 0, cut, 1)
	if _, err := save(t.machine); err == nil && len(typed.Losses()) > 0 {
		return strings.Join(typed.Losses(), "\n")
	}
	return "The snapshot lacks a part of the state: store every field that commands and queries " +
		"use, or derive it with typed.Rebuild. If it may be lost, say what matters with WithState"
}

func (c *checker) keepsState(first *replayRun) string {
	return c.restoresBadly(first, true, func(int) string {
		return "This happens only if the state machine was used before. Restore must replace the whole " +
			"state: make new maps and slices, and set every field"
	})
}

// restoresBadly checks that a snapshot plus the remaining entries gives the same outcome as the whole log. It returns a
// failure message, or "". With used=true it restores into a non-empty state machine, to catch a Restore that keeps old
// data.
func (c *checker) restoresBadly(first *replayRun, used bool, advice func(cut int) string) string {
	for _, cut := range c.snapshotPoints() {
		t := c.begin()
		if used {
			c.apply(t, 0, len(c.log), 1)
		}
		if err := c.restore(t.machine, cut, c.saved[cut]); err != nil {
			return fmt.Sprintf("Restore of the snapshot at %s fails: %v", c.event(cut-1), err)
		}
		c.apply(t, cut, c.numApplied, 1)
		before := c.differsBeforeRepeats(t)
		c.apply(t, c.numApplied, len(c.log), 1)
		t.state = c.stateOf(t.machine)
		if d := cmp.Or(c.differ(first, t, cut), before); d != "" {
			// Mark the entry, so that a restore is still tested here when the failing log is shrunk to a minimal
			// example.
			c.log[cut-1].restored = true
			return fmt.Sprintf("restored from the snapshot at %s, the rest of the log gives different "+
				"results: %s\n%s%s", c.event(cut-1), d, advice(cut), c.wrongFieldHint(cut, used))
		}
	}
	return ""
}

// differsBeforeRepeats describes how the restored state machine t differs from a replay of the log, or returns "". Call
// it before applying the extra commands at the end of c.log, which could overwrite the difference.
//
// It checks only state machines of package typed. Others may differ harmlessly, by deleting expired data lazily.
func (c *checker) differsBeforeRepeats(t *replayRun) string {
	if _, typed := t.machine.(typedMachine); !typed || c.state != nil {
		return ""
	}
	t.state = c.stateOf(t.machine)
	if t.state == c.saved[c.numApplied].String() {
		return ""
	}
	replayed := c.begin()
	c.apply(replayed, 0, c.numApplied, 1)
	replayed.state = c.stateOf(replayed.machine)
	return fmt.Sprintf("after %s, %s", c.event(c.numApplied-1), stateDifference(replayed, t))
}

func (c *checker) contradictsModel(first *replayRun) string {
	if c.model == nil {
		return ""
	}
	model := c.model()
	for i, e := range c.log {
		if e.Kind != raft.EntryCommand {
			continue
		}
		if err := model(e.Entry, first.values[i]); err != nil {
			return fmt.Sprintf("%s returns %s%s, and the model says: %v", c.event(i),
				brief(first.results[i]), pointerType(first.values[i]), err)
		}
	}
	return ""
}

// pointerType returns the type of a result that is a pointer, and "" for other results and for errors. Messages show
// that type, because a pointer would otherwise look the same as the value that it points to.
func pointerType(result any) string {
	if _, isError := result.(error); isError || reflect.ValueOf(result).Kind() != reflect.Pointer {
		return ""
	}
	return fmt.Sprintf(" (%T)", result)
}

// dependsOnPast detects a state machine that depends on how much time passes between entries. It compares the results
// and states of the real members, which applied the log over time, with a replay that applied it in one instant.
func (c *checker) dependsOnPast(first *replayRun) string {
	if len(c.members) == 0 {
		// Skip the comparison with the real members, because none has applied this log. That happens while a failing
		// log is being shortened to a minimal example.
		return ""
	}
	differ := c.mismatch
	for i, e := range c.log[:c.numApplied] {
		if e.Kind == raft.EntryCommand && e.result != first.results[i] && differ == "" &&
			!e.agreesAcrossReleases(first.machine, first.values[i]) {
			differ = fmt.Sprintf("%s has returned %s on %s, and returns %s if the whole log is applied at "+
				"once", c.event(i), brief(e.result), e.by, brief(first.results[i]))
		}
	}
	if differ == "" {
		differ = c.compare(first, "that of a new state machine to which the whole log is applied")
	}
	if differ == "" {
		return ""
	}
	return differ + "\nUsually that is because of the clock: use the entry's Time instead of " +
		"time.Now and time.Since. It may also be the environment of a member, or the test has changed " +
		"the state"
}

// sameMembers checks that all members have the same state. It is the only check that runs once the group has restored a
// backup, because replaying the log then no longer reproduces the state.
func (c *checker) sameMembers() string {
	if c.mismatch != "" {
		return c.mismatch
	}
	t := c.begin()
	if err := c.resume(t, c.numApplied, c.members[0].content); err != nil {
		return fmt.Sprintf("Restore of the snapshot of %s fails: %v", c.members[0].id, err)
	}
	return c.compare(t, "that of "+string(c.members[0].id))
}

// compare describes the first member whose state differs from the expected one, or returns "". It first applies a few
// extra commands to a copy of each state, because a state machine may delete expired data lazily.
func (c *checker) compare(want *replayRun, whose string) string {
	for _, m := range c.members {
		t := c.begin()
		if err := c.resume(t, c.numApplied, m.content); err != nil {
			return fmt.Sprintf("Restore of the snapshot of %s fails: %v", m.id, err)
		}
		// The results that are stored for idempotency keys may differ between releases.
		if t.state != want.state && (!c.upgraded || c.state != nil || storedState(t) != storedState(want)) {
			return fmt.Sprintf("%s's state differs from %s: %s", m.id, whose, stateDifference(t, want))
		}
	}
	return ""
}

// wrongFieldHint looks for a field of the state that has a different value after a snapshot and a restore. The snapshot
// covers the entries c.log[:cut]. The result is a sentence about that field for the failure message, or "".
func (c *checker) wrongFieldHint(cut int, used bool) string {
	want, got := c.begin(), c.begin()
	c.apply(want, 0, cut, 1)
	if used {
		c.apply(got, 0, len(c.log), 1)
	}
	if err := c.restore(got.machine, cut, c.saved[cut]); err != nil {
		return ""
	}
	if path, was, is := changed(want.machine, got.machine); path != "" {
		return fmt.Sprintf(". Look at %s: %s at the snapshot, %s after the restore", path, was, is)
	}
	return ""
}

// losesIndex checks that a state machine which persists its own state ([fsm.Durable]) reports the right applied index,
// after each command and after a restore. It returns a failure message, or "".
func (c *checker) losesIndex(first *replayRun) string {
	if _, durable := first.machine.(fsm.Durable); !durable {
		return ""
	}
	t := c.begin()
	wrong := func(m fsm.StateMachine, want raft.Index, when string) string {
		if got, err := m.(fsm.Durable).Applied(); err != nil || got != want {
			return fmt.Sprintf("Applied returns %d, %v after %s\nStore the index of each entry together "+
				"with its effect, also if the command is refused, and with a restored state the index of "+
				"Meta().Last", got, err, when)
		}
		return ""
	}
	for i := range c.log {
		c.apply(t, i, i+1, 1)
		if c.log[i].Kind != raft.EntryCommand {
			continue
		}
		if mistake := wrong(t.machine, c.log[i].Index, c.event(i)); mistake != "" {
			return mistake
		}
	}
	s, err := save(t.machine)
	if err != nil || len(c.log) == 0 {
		return ""
	}
	restored := c.begin().machine
	if err := c.restore(restored, len(c.log), s); err != nil {
		return ""
	}
	last := len(c.log) - 1
	return wrong(restored, c.log[last].Index, "Restore of a snapshot up to "+c.event(last))
}
