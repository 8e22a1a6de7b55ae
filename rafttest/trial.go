package rafttest

import (
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// checker looks for bugs in the user's state machine. It replays the same log on new state machines under varying
// conditions, such as another time or a restore from a snapshot, and compares the outcomes. Most checks are in
// mistakes.go.
type checker struct {
	*settings
	// empty is the state of the test's very first state machine before it applied anything.
	empty string

	// log contains the entries that the members have applied. Copies of some commands follow at the end, to exercise a
	// state machine that is restored from the final snapshot.
	log []event
	// numApplied is how many entries of c.log the members have really applied. The remaining entries are copies of
	// earlier commands, appended only for testing.
	numApplied int
	// saved contains the snapshots with which Restore is tested. The key is the number of log entries that a snapshot
	// covers. changesWhileSaving fills the map.
	saved map[int]*content
	// members has a snapshot of the current state of each member.
	members []saved
	// restores describes the snapshots that the members have restored.
	restores restores
	// mismatch describes the first difference between members. It is empty if there is none.
	mismatch string
	// backup is true if the group has restored a backup. Replaying the log then does not reproduce the members' state.
	backup bool
	// upgraded is true if the members have run different releases of a typed application.
	upgraded bool
	// obsolete is true once a replay has met a command that an earlier release has applied, and the current release has
	// dropped. Replaying the log then does not reproduce the members' state either.
	obsolete bool
	// hint warns, without failing the test, that a command's result can't be serialized. A client that retries the
	// command after a member's restart would not get the result.
	hint string
	// notes collects warnings about likely bugs. They fail the test only with WithStrictChecks.
	notes notes
	// queries are the typed queries that the test has run.
	queries []query
	// lastReserved is the highest index that reserveIndexes has handed out.
	lastReserved raft.Index
	// isShrinking is true if the log is a part of one whose mistake is known.
	isShrinking bool
	// canSetZone is true if the checker may change time.Local.
	canSetZone bool
	// reference is the outcome of the first replay of the log. All later replays must match it.
	reference *replayRun
	// found is the index of the failed check in firstMistake, or negative after a panic or a hang. It is used to
	// confirm that a shortened log still shows the same bug.
	found int

	// machines are all state machines that the checker has created and must close.
	machines []fsm.StateMachine
	// first is the first state machine that the checker has created. It is used to format commands in messages.
	first atomic.Pointer[fsm.StateMachine]
	// These fields track progress: the position in c.log being applied, and the number of state machine calls. The
	// checker reports a hang if that number stops growing.
	at    atomic.Int64
	calls *atomic.Int64
}

// checker.found has one of these values if the user's state machine has panicked or hung.
const panics, hangs = -1, -2

func newChecker(s *settings, log []event) *checker {
	return &checker{settings: s, log: log, numApplied: len(log), saved: map[int]*content{}, calls: new(atomic.Int64)}
}

// withLog returns a checker for another log, whose calls count as progress of c.
func (c *checker) withLog(log []event) *checker {
	other := newChecker(c.settings, log)
	other.calls = c.calls
	other.first.Store(c.first.Load())
	return other
}

// reserveIndexes returns the first of n indexes after the log, for entries that a check makes up. No index is handed out
// twice, because a test may check that all of its state machines get the same entry at an index.
func (c *checker) reserveIndexes(n int) raft.Index {
	first := max(c.lastReserved, c.log[len(c.log)-1].Index) + 1
	c.lastReserved = first + raft.Index(n) - 1
	return first
}

// saved is a member's snapshot, taken after the member has applied the whole log.
type saved struct {
	id raft.PeerID
	*content
}

// replayRun is one replay of the log on a new state machine. It contains the state machine, the results of its
// commands, and its final state.
type replayRun struct {
	machine fsm.StateMachine
	// begun is the machine's state before it applied anything.
	begun string
	// given contains the copies of the entries that were passed to the state machine. They are kept to detect a state
	// machine that modifies its input.
	given []raft.Entry
	// results contains the result of each log entry as text. A result is formatted at once, before later commands can
	// modify it.
	results []string
	// values contains the result of each log entry, exactly as the state machine returned it.
	values []any
	// slept contains the virtual time that the call for each log entry has taken.
	slept []time.Duration
	// state is the final state of the state machine, as a string for comparisons.
	state string
	// earlier contains the states at [checker.snapshotPoints]. Only [checker.trace] fills it.
	earlier []string
}

func (c *checker) recordResult(t *replayRun, i int, value any) {
	t.results[i], t.values[i] = resultText(t.machine, c.log[i].Data, value), value
}

// progress records a sign of life, so that the check is not taken for a hang.
func (c *checker) progress() {
	c.calls.Add(1)
	watchdog.calls.Add(1)
}

// find runs all checks of the user's state machine. It returns a description of the first bug and how to fix it, or "".
// A panic or a hang also counts as a bug.
func (c *checker) find() string {
	mistake := c.guard(c.firstMistake)
	if c.obsolete {
		// Ignore even a panic, because the replay has gone on without the effects of the dropped commands.
		return c.guard(c.sameMembers)
	}
	return mistake
}

// guard runs check in a goroutine, and returns its result. If a state machine panics, exits the goroutine or hangs,
// guard returns a message about that instead.
func (c *checker) guard(check func() string) string {
	found := make(chan string, 1)
	go func() {
		returned := false
		defer func() {
			if r := recover(); r != nil {
				c.found = panics
				found <- fmt.Sprintf("the state machine panics at %s: %v\n%s", c.event(int(c.at.Load())), r,
					debug.Stack())
			} else if !returned {
				c.found = panics
				found <- fmt.Sprintf("the state machine has ended the goroutine at %s, as t.Fatal does",
					c.event(int(c.at.Load())))
			}
		}()
		mistake := check()
		returned = true
		found <- mistake
	}()
	for {
		calls := c.calls.Load()
		select {
		case mistake := <-found:
			return mistake
		case <-time.After(waitLimit):
		}
		if c.calls.Load() == calls {
			c.found = hangs
			return fmt.Sprintf("a state machine that belongs to no member does not return from %s\n"+
				"Apply must not wait for anything, such as the node, or somebody who reads from a channel",
				c.event(int(c.at.Load())))
		}
	}
}

// event describes the entry c.log[i] for a failure message, by its index and its command.
func (c *checker) event(i int) string {
	e := c.log[i]
	command := short(e.Data)
	if first := c.first.Load(); first != nil {
		command = commandText(*first, e.Data)
	}
	switch {
	case e.Kind == raft.EntryConfiguration:
		return fmt.Sprintf("entry %d (a configuration)", e.Index)
	case i >= c.numApplied:
		return fmt.Sprintf("entry %d (%s, once more)", e.Index, command)
	}
	return fmt.Sprintf("entry %d (%s)", e.Index, command)
}

func (c *checker) begin() *replayRun {
	m := c.machine()
	c.machines = append(c.machines, m)
	c.first.CompareAndSwap(nil, &m)
	return c.newRun(m)
}

func (c *checker) newRun(m fsm.StateMachine) *replayRun {
	return &replayRun{machine: m, begun: c.stateOf(m),
		results: make([]string, len(c.log)), values: make([]any, len(c.log)), slept: make([]time.Duration, len(c.log))}
}

// replay applies the whole log to a new state machine. An [fsm.BatchApplier] gets batches of up to size commands.
func (c *checker) replay(size int) *replayRun {
	t := c.begin()
	c.apply(t, 0, len(c.log), size)
	t.state = c.stateOf(t.machine)
	return t
}

// trace applies the whole log to t, and also records the states on the way, because later commands may overwrite the
// effect of a mistake.
func (c *checker) trace(t *replayRun) *replayRun {
	done := 0
	for _, cut := range c.snapshotPoints() {
		c.apply(t, done, cut, 1)
		t.earlier, done = append(t.earlier, c.stateOf(t.machine)), cut
	}
	c.apply(t, done, len(c.log), 1)
	t.state = c.stateOf(t.machine)
	return t
}

// differEarlier describes the first difference between the states that [checker.trace] has recorded, or returns "". It
// also returns the number of entries that were applied by then.
func (c *checker) differEarlier(a, b *replayRun) (d string, cut int) {
	for i, cut := range c.snapshotPoints() {
		if a.earlier[i] != b.earlier[i] {
			return fmt.Sprintf("the states after %s differ: %s", c.event(cut-1), difference(a.earlier[i], b.earlier[i])), cut
		}
	}
	return "", 0
}

func (c *checker) close() {
	for _, m := range c.machines {
		discard(m)
	}
	c.machines = nil
}

// apply applies c.log[from:to] to t. An [fsm.BatchApplier] gets batches of up to size commands.
func (c *checker) apply(t *replayRun, from, to, size int) {
	batcher, batches := t.machine.(fsm.BatchApplier)
	for i := from; i < to; i++ {
		c.at.Store(int64(i))
		c.progress()
		begun := time.Now()
		switch e := c.log[i]; {
		case e.Kind == raft.EntryConfiguration:
			configure(t.machine, e.configuration)
		case batches:
			end := i + 1
			for end < min(to, i+size) && c.log[end].Kind == raft.EntryCommand {
				end++
			}
			c.applyBatch(t, batcher, i, end)
			i = end - 1
		default:
			e.Data = slices.Clone(e.Data)
			t.given = append(t.given, e.Entry)
			c.recordResult(t, i, t.machine.Apply(e.Entry))
		}
		t.slept[i] = time.Since(begun)
	}
}

func (c *checker) applyBatch(t *replayRun, batcher fsm.BatchApplier, from, to int) {
	var entries []raft.Entry
	for _, e := range c.log[from:to] {
		entries = append(entries, e.Entry)
	}
	entries = copied(entries)
	t.given = append(t.given, entries...)
	var b fsm.Batch
	b.Reset(slices.Clone(entries))
	if err := batcher.ApplyBatch(&b); err != nil {
		c.obsolete = c.obsolete || c.log[from].isDroppedBy(t.machine, err)
		c.recordResult(t, from, err)
		return
	}
	for i := range entries {
		c.recordResult(t, from+i, b.Result(i))
	}
}

func configure(m fsm.StateMachine, c raft.Configuration) {
	if w, ok := m.(fsm.ConfigurationWatcher); ok {
		w.OnConfiguration(c.Clone())
	}
}

// stateOf returns the state of m as a string for comparisons. That is the content of its snapshot, unless the test uses
// WithState.
func (c *checker) stateOf(m fsm.StateMachine) string {
	c.progress()
	if c.state != nil {
		return text(c.state(m))
	}
	s, err := save(m)
	if err != nil {
		// Leave out the error, which may differ between equal states. changesWhileSaving reports it.
		return "no snapshot can be taken"
	}
	return s.String()
}

// resume restores snapshot s into t's state machine, and then applies the rest of the log, c.log[covered:].
func (c *checker) resume(t *replayRun, covered int, s *content) error {
	if err := c.restore(t.machine, covered, s); err != nil {
		return err
	}
	c.apply(t, covered, len(c.log), 1)
	t.state = c.stateOf(t.machine)
	return nil
}

// restore restores a snapshot that covers c.log[:covered].
func (c *checker) restore(m fsm.StateMachine, covered int, s *content) error {
	return c.restoreAs(m, c.metaAt(covered), s)
}

// metaAt describes a snapshot that covers c.log[:covered].
func (c *checker) metaAt(covered int) (meta raft.SnapshotMeta) {
	for _, e := range c.log[:covered] {
		meta.Last, meta.State, meta.Time = e.ID(), e.Index, e.Time
		if e.Kind == raft.EntryConfiguration {
			meta.Configuration = e.configuration
		}
	}
	if covered >= c.numApplied {
		meta.Time = laterOf(meta.Time, c.restores.latest)
	}
	meta.Configuration = meta.Configuration.Clone()
	return meta
}

func (c *checker) restoreAs(m fsm.StateMachine, meta raft.SnapshotMeta, s *content) error {
	c.progress()
	if err := m.Restore(s.reader(meta)); err != nil {
		return err
	}
	configure(m, meta.Configuration)
	return nil
}

// differ describes the first difference between two replays of the log, or returns "". It compares the results of the
// events in c.log[from:], and then the final states.
func (c *checker) differ(a, b *replayRun, from int) string {
	for i := from; i < len(c.log); i++ {
		if a.results[i] != b.results[i] {
			d := fmt.Sprintf("%s returns %s or %s", c.event(i), brief(a.results[i]), brief(b.results[i]))
			if isDatabase(a.machine) {
				return d
			}
			if field := fieldDifference(a.machine, b.machine); field != "" && a.state != b.state {
				d += ", and at the end " + field
			}
			return d
		}
	}
	if a.state != b.state {
		return "the states at the end differ: " + stateDifference(a, b)
	}
	return ""
}

// stateDifference describes how the final states of two replays differ. It names a differing field if it can, because
// snapshots are often binary, and their bytes mean little to the user.
func stateDifference(a, b *replayRun) string {
	if isDatabase(a.machine) {
		return difference(a.state, b.state)
	}
	field, bytes := fieldDifference(a.machine, b.machine), difference(a.state, b.state)
	switch _, typed := a.machine.(typedMachine); {
	case field == "":
		return bytes
	case typed:
		return field
	}
	return bytes + "; " + field
}

// isDatabase reports whether m keeps its state in a database. Its fields are then only handles, which no message should name.
func isDatabase(m fsm.StateMachine) bool {
	_, durable := m.(fsm.Durable)
	return durable
}
