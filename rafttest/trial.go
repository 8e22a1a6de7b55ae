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

// checker applies the same log to new state machines, each time in a way that shows one kind of
// mistake; see mistakes.go.
type checker struct {
	*settings
	// empty is the state of the test's very first state machine before it applied anything.
	empty string

	// log has the events that the members have applied, followed by some repeated commands; see repeat.
	log []event
	// numApplied is the number of events at the start of log that the members have really applied. The rest are extra
	// commands added by [checker.repeat].
	numApplied int
	// saved has the snapshots that changesWhileSaving has taken, by the number of events that they cover.
	saved map[int]*content
	// members has a snapshot of the current state of each member.
	members []saved
	// mismatch describes the first difference between members. It is empty if there is none.
	mismatch string
	// backup is true if a backup was restored, so that the members' states don't follow from log.
	backup bool
	// hint describes a result that would be a mistake if the program used sessions.
	hint string
	// notes are the likely bugs that fail the test only with WithStrictChecks.
	notes notes
	// queries are the typed queries that the test has run.
	queries []query
	// canSetZone is true if the checker may change time.Local.
	canSetZone bool
	// reference is the first replay, with which the other replays are compared.
	reference *replayRun
	// found identifies the check that failed, by its index in the list in firstMistake. It is negative if a state
	// machine has panicked or hung; see the constants panics and hangs.
	found int

	// machines are all state machines that the checker has created and must close.
	machines []fsm.StateMachine
	// first is the first state machine that the checker has created. It is used to format commands in messages.
	first atomic.Pointer[fsm.StateMachine]
	// at is the position in log of the event being applied. calls counts state machine calls, so that guard can detect
	// a hang.
	at, calls atomic.Int64
}

// These are the values of checker.found if a state machine has panicked or has not returned.
const panics, hangs = -1, -2

func newChecker(s *settings, log []event) *checker {
	return &checker{settings: s, log: log, numApplied: len(log), saved: map[int]*content{}}
}

// saved is a member's snapshot, taken after the member has applied the whole log.
type saved struct {
	id raft.PeerID
	*content
}

// replayRun is a new state machine to which the checker applies the log, with everything that it has returned.
type replayRun struct {
	machine fsm.StateMachine
	// begun is the machine's state before it applied anything.
	begun string
	// given are the copies of the entries that the machine received, and may have modified.
	given []raft.Entry
	// results has the result of each event, formatted as text when it was returned.
	results []string
	// values has the result of each event as the machine returned it.
	values []any
	// state is the machine's state after the last event.
	state string
}

// recordResult stores the result of event i in t.
func (c *checker) recordResult(t *replayRun, i int, value any) {
	t.results[i], t.values[i] = resultText(t.machine, c.log[i].Data, value), value
}

// find returns the first mistake, with advice, or "". A panic or a hang of a state machine counts as a mistake.
func (c *checker) find() string { return c.guard(c.firstMistake) }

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

// event describes an event for messages.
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
	return &replayRun{machine: m, begun: c.stateOf(m),
		results: make([]string, len(c.log)), values: make([]any, len(c.log))}
}

// replay applies the whole log to a new state machine. An [fsm.BatchApplier] gets batches of up to size commands.
func (c *checker) replay(size int) *replayRun {
	t := c.begin()
	c.apply(t, 0, len(c.log), size)
	t.state = c.stateOf(t.machine)
	return t
}

func (c *checker) close() {
	for _, m := range c.machines {
		discard(m)
	}
}

// apply applies c.log[from:to] to t. An [fsm.BatchApplier] gets batches of up to size commands.
func (c *checker) apply(t *replayRun, from, to, size int) {
	batcher, batches := t.machine.(fsm.BatchApplier)
	for i := from; i < to; i++ {
		c.at.Store(int64(i))
		c.calls.Add(1)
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

// stateOf returns the state as text, to compare it.
func (c *checker) stateOf(m fsm.StateMachine) string {
	if c.state != nil {
		return text(c.state(m))
	}
	s, err := save(m)
	if err != nil {
		return err.Error()
	}
	return s.String()
}

// resume restores the snapshot s, which includes the first covered events, and applies the rest of the log.
func (c *checker) resume(t *replayRun, covered int, s *content) error {
	if err := c.restore(t.machine, covered, s); err != nil {
		return err
	}
	c.apply(t, covered, len(c.log), 1)
	t.state = c.stateOf(t.machine)
	return nil
}

func (c *checker) restore(m fsm.StateMachine, covered int, s *content) error {
	var meta raft.SnapshotMeta
	for _, e := range c.log[:covered] {
		meta.Last, meta.Time = e.ID(), e.Time
		if e.Kind == raft.EntryConfiguration {
			meta.Configuration = e.configuration.Clone()
		}
	}
	err := m.Restore(s.reader(meta))
	configure(m, meta.Configuration)
	return err
}

// differ describes the first difference between two replays of the log, or returns "". It compares the results of the
// events in c.log[from:], and then the final states.
func (c *checker) differ(a, b *replayRun, from int) string {
	for i := from; i < len(c.log); i++ {
		if a.results[i] != b.results[i] {
			d := fmt.Sprintf("%s returns %s or %s", c.event(i), brief(a.results[i]), brief(b.results[i]))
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

// stateDifference describes how two states differ. It names a differing field if it can, because the bytes of a typed
// snapshot mean nothing to users, and other snapshots may be binary too.
func stateDifference(a, b *replayRun) string {
	field, bytes := fieldDifference(a.machine, b.machine), difference(a.state, b.state)
	switch _, typed := a.machine.(typedMachine); {
	case field == "":
		return bytes
	case typed:
		return field
	}
	return bytes + "; " + field
}
