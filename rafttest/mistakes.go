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
	if c.obsolete {
		return ""
	}
	c.reference = first
	type check = func(*replayRun) string
	basics := []check{c.changesEntries, c.changesResults, c.savesDifferently, c.sharesState, c.dependsOnChance}
	// These checks compare two runs, so a rare effect of chance can make each of them fail.
	comparisons := []check{
		c.dependsOnClock, c.dependsOnZone, c.beginsWithState, c.dependsOnBatches, c.changesWhileSaving,
		c.queryWrites, c.losesState, c.partsDependOnZone, c.keepsState, c.losesAnswers, c.losesIndex,
		c.readsRealClock, c.dependsOnConnection, c.losesRestoredState, c.differsFromMembers,
	}
	others := []check{c.contradictsModel, c.digestsDiffer, c.losesResults, c.commandsSlip, c.raceIsolatedMethods}
	for i, check := range slices.Concat(basics, comparisons, others) {
		mistake := check(first)
		if mistake == "" {
			continue
		}
		c.found = i
		if isComparison := i >= len(basics) && i < len(basics)+len(comparisons); isComparison && !c.isShrinking {
			if chance := c.rarelyDependsOnChance(); chance != "" {
				c.found = len(basics) - 1 // the index of dependsOnChance
				return chance
			}
		}
		return mistake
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

func (c *checker) dependsOnChance(first *replayRun) string { return c.differsInReplays(first, 3) }

// rarelyDependsOnChance is like [checker.dependsOnChance], with more replays than a test that passes can afford.
func (c *checker) rarelyDependsOnChance() string {
	// A Go map with two keys iterates in the same order seven times out of eight. A long log has more occasions to
	// show such a mistake, so it needs fewer replays.
	const mostReplays, enoughEntries = 256, 2000
	return c.differsInReplays(c.replay(1), min(mostReplays, 3+enoughEntries/(len(c.log)+1)))
}

// differsInReplays replays the log without advancing the virtual clock. If the results differ, the cause can't be the
// clock, because the time is the same.
func (c *checker) differsInReplays(first *replayRun, replays int) string {
	for range replays {
		if d := c.differ(first, c.replay(1), 0); d != "" {
			return blameChance(d)
		}
	}
	return ""
}

func blameChance(difference string) string {
	return "the same log gives different results: " + difference + "\nApply must depend only on the state and the entry: " +
		"not on the order of a map (sort the keys), not on random numbers (put them into the command), and not on a " +
		"variable that state machines share"
}

func (c *checker) dependsOnClock(first *replayRun) string {
	const pause = 1234567 * time.Microsecond
	before := c.trace(c.begin())
	<-time.After(pause)
	after := c.trace(c.begin())
	d := c.differ(before, after, 0)
	if d == "" {
		var cut int
		if d, cut = c.differEarlier(before, after); d == "" {
			return ""
		}
		// Later entries have overwritten the difference, so find its cause and its field in the log up to there.
		prefix := c.withLog(c.log[:cut])
		defer prefix.close()
		before = prefix.replay(1)
		if mistake := cmp.Or(prefix.savesDifferently(before), prefix.rarelyDependsOnChance()); mistake != "" {
			return mistake
		}
		<-time.After(pause)
		if after = prefix.replay(1); after.state != before.state {
			d = fmt.Sprintf("the states after %s differ: %s", c.event(cut-1), stateDifference(before, after))
		}
	}
	// If the first state machine's snapshot has changed too, Snapshot reads the clock, and not Apply.
	if mistake := c.savesDifferently(first); mistake != "" {
		return mistake
	}
	return "the same log gives different results a second later: " + d + "\nThe state must not " +
		"depend on the clock, because every member applies the entry at another time: use the entry's " +
		"Time instead of time.Now"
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
		c.apply(early, cut, done, 1)
		held, err := pin(late.machine)
		if err != nil {
			return fmt.Sprintf("no snapshot can be taken at %s: %v", c.event(cut-1), err)
		}
		c.applyDuring(held, late, early, cut, done, 1)
		later, err := held.write()
		if err != nil {
			return fmt.Sprintf("the snapshot at %s can't be saved while later entries are applied: %v",
				c.event(cut-1), err)
		}
		if d := c.snapshotsDiffer(cut, now, later); d != "" {
			return fmt.Sprintf("the snapshot at %s changes when later entries are applied: %s\n"+
				"The Saver writes while Apply continues: let Snapshot copy or encode all that Apply changes",
				c.event(cut-1), d)
		}
	}
	early.state = c.stateOf(early.machine)
	if d := c.differ(first, early, 0); d != "" {
		return "the same log gives different results if snapshots are taken: " + d +
			"\nSnapshot must not change the state"
	}
	return ""
}

// snapshotsDiffer describes how the states in two snapshots of c.log[:cut] differ, or returns "".
func (c *checker) snapshotsDiffer(cut int, a, b *content) string {
	inA, inB := a.String(), b.String()
	if inA != inB && c.state != nil {
		inA, inB = c.stateIn(cut, a), c.stateIn(cut, b)
	}
	if inA == inB {
		return ""
	}
	return difference(inA, inB)
}

// stateIn restores a snapshot of c.log[:cut], and returns its state as a string for comparisons.
func (c *checker) stateIn(cut int, s *content) string {
	m := c.begin().machine
	if c.restore(m, cut, s) != nil {
		// Leave out the error, which may differ between equal states. losesState reports it.
		return "Restore fails"
	}
	return c.stateOf(m)
}

// losesState checks that a snapshot plus the remaining entries gives the same outcome as the whole log.
func (c *checker) losesState(first *replayRun) string {
	for _, cut := range c.snapshotPoints() {
		t := c.begin()
		if err := c.restore(t.machine, cut, c.saved[cut]); err != nil {
			return fmt.Sprintf("Restore of the snapshot at %s fails: %v", c.event(cut-1), err)
		}
		c.apply(t, cut, c.numApplied, 1)
		before := c.differsBeforeRepeats(t)
		c.apply(t, c.numApplied, len(c.log), 1)
		t.state = c.stateOf(t.machine)
		if t.state != first.state && c.isWholeWithoutExpiry(first, cut) {
			t.state = first.state
		}
		if d := cmp.Or(c.differ(first, t, cut), before); d != "" {
			// Mark the entry, so that a restore is still tested here when the failing log is shrunk to a minimal
			// example.
			c.log[cut-1].restored = true
			return fmt.Sprintf("restored from the snapshot at %s, the rest of the log gives different "+
				"results: %s\n%s%s", c.event(cut-1), d, c.lossAdvice(cut), c.wrongFieldHint(cut))
		}
	}
	return ""
}

// isWholeWithoutExpiry reports whether the snapshot of c.log[:cut] leads to the state of first if Restore is told a time
// at which nothing has expired. Any other state then lacks only expired data, which Restore may leave out.
func (c *checker) isWholeWithoutExpiry(first *replayRun, cut int) bool {
	t, meta := c.begin(), c.metaAt(cut)
	if i := slices.IndexFunc(c.log, func(e event) bool { return e.Kind == raft.EntryCommand }); i >= 0 {
		// Commands may name times in their own past, so go back further than the first command.
		meta.Time = c.log[i].Time.AddDate(-20, 0, 0)
	}
	if c.restoreAs(t.machine, meta, c.saved[cut]) != nil {
		return false
	}
	c.apply(t, cut, len(c.log), 1)
	return c.stateOf(t.machine) == first.state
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

// keepsState detects a Restore that keeps old data. It restores each snapshot as a backup, on a state machine that has
// applied the whole log and on a new one, and compares the two. As in a group, the backup gets an index and a time after
// all that was applied, and the commands go on from there.
func (c *checker) keepsState(*replayRun) string {
	cuts := c.snapshotPoints()
	if len(cuts) > 0 && cuts[0] > 1 {
		// A later snapshot may overwrite every key, so begin with the emptiest one. A state machine may refuse to take it.
		t := c.begin()
		c.apply(t, 0, 1, 1)
		if s, err := save(t.machine); err == nil {
			c.saved[1], cuts = s, slices.Insert(cuts, 0, 1)
			// Restore may leave a map of an empty state nil. Let the log show that panic, because goOnDifferently ignores it.
			if t = c.begin(); c.restore(t.machine, 1, s) == nil {
				c.apply(t, 1, len(c.log), 1)
			}
		}
	}
	for _, cut := range cuts {
		meta := c.metaAt(len(c.log))
		meta.Last.Index = c.reserveIndexes(1 + len(c.log) - cut)
		meta.State = meta.Last.Index
		var rest []event
		for _, e := range c.log[cut:] {
			if e.Kind == raft.EntryCommand {
				e.Index, e.Term, e.Time = meta.Last.Index+1+raft.Index(len(rest)), meta.Last.Term, meta.Time
				rest = append(rest, e)
			}
		}

		fresh, used := c.begin(), c.begin()
		c.apply(used, 0, len(c.log), 1)
		if c.restoreAs(fresh.machine, meta, c.saved[cut]) != nil {
			continue // a state machine may refuse backups
		}
		if err := c.restoreAs(used.machine, meta, c.saved[cut]); err != nil {
			return fmt.Sprintf("Restore of the snapshot at %s fails on a state machine that was used before: %v", c.event(cut-1), err)
		}
		if d := c.withLog(rest).goOnDifferently(fresh, used); d != "" {
			c.log[cut-1].restored = true
			return fmt.Sprintf("restored from the snapshot at %s, a new state machine and a used one differ: %s\n"+
				"Restore must replace the whole state: make new maps and slices, and set every field", c.event(cut-1), d)
		}
	}
	return ""
}

// goOnDifferently describes how two state machines differ after the first command of c.log, or after the last. It returns
// "" if they don't.
//
// They may differ before the first command, because Restore need not reset a field that each command sets, such as the time
// by which data expires.
func (c *checker) goOnDifferently(fresh, used *replayRun) string {
	from := 0
	for _, to := range []int{min(1, len(c.log)), len(c.log)} {
		// The commands have other indexes and times than in the test. One that names an earlier entry by its index then
		// names something that never existed, and a state machine may panic for that.
		if c.panicOfReplay(fresh, from, to) != "" {
			return ""
		}
		if p := c.panicOfReplay(used, from, to); p != "" {
			return "only the used one panics at " + p
		}
		if to < len(c.log) && fresh.state != used.state {
			return stateDifference(fresh, used)
		}
		from = to
	}
	return c.differ(fresh, used, 0)
}

// panicOfReplay applies c.log[from:to] to t, and records the state. It describes a panic of the state machine, or returns "".
func (c *checker) panicOfReplay(t *replayRun, from, to int) (description string) {
	defer func() {
		if r := recover(); r != nil {
			description = fmt.Sprintf("%s: %v", c.event(int(c.at.Load())), r)
		}
	}()
	c.apply(t, from, to, 1)
	t.state = c.stateOf(t.machine)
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

// wrongFieldHint looks for a field of the state that has a different value after a snapshot and a restore. The snapshot
// covers the entries c.log[:cut]. The result is a sentence about that field for the failure message, or "".
func (c *checker) wrongFieldHint(cut int) string {
	want, got := c.begin(), c.begin()
	if isDatabase(want.machine) {
		return ""
	}
	c.apply(want, 0, cut, 1)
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
