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
	empty string // the state of the very first machine, when it was new

	log       []event          // what was applied, and some of it again
	past      int              // how much of log was applied
	saved     map[int]*content // snapshots, by the number of events in them
	members   []saved          // what the members have now
	mismatch  string           // see journal
	backup    bool             // see journal
	hint      string           // what would be a mistake in another program
	notes     notes            // see WithStrictChecks
	queries   []query          // that the test has asked
	alone     bool             // no other test runs, see isAlone
	reference *trial           // the first one
	found     int              // which check of firstMistake has found something

	machines  []fsm.StateMachine               // all that were created
	first     atomic.Pointer[fsm.StateMachine] // of them, for messages
	at, calls atomic.Int64                     // the event being applied, and how many were before
}

// What checker.found says if it was none of the checks.
const panics, hangs = -1, -2

func newChecker(s *settings, log []event) *checker {
	return &checker{settings: s, log: log, past: len(log), saved: map[int]*content{}}
}

// saved is the snapshot of a member that has applied everything.
type saved struct {
	id raft.PeerID
	*content
}

// trial is a new state machine that applies the log.
type trial struct {
	machine fsm.StateMachine
	begun   string       // its state when it was new
	given   []raft.Entry // with the data that the machine got
	results []string     // of each event, as text
	values  []any        // the same as it was returned
	state   string       // at the end
}

// returns notes the result of an event.
func (c *checker) returns(t *trial, i int, value any) {
	t.results[i], t.values[i] = resultText(t.machine, c.log[i].Data, value), value
}

// find returns the first mistake, with what to do about it, or "". A state machine that panics or
// hangs is one, too.
func (c *checker) find() string { return c.guard(c.firstMistake) }

// guard runs a check that calls state machines.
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
		case <-time.After(patience):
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
	case i >= c.past:
		return fmt.Sprintf("entry %d (%s, once more)", e.Index, command)
	}
	return fmt.Sprintf("entry %d (%s)", e.Index, command)
}

func (c *checker) begin() *trial {
	m := c.machine()
	c.machines = append(c.machines, m)
	c.first.CompareAndSwap(nil, &m)
	return &trial{machine: m, begun: c.stateOf(m),
		results: make([]string, len(c.log)), values: make([]any, len(c.log))}
}

// replay lets a new state machine apply the whole log. size is that of batches, if it takes any.
func (c *checker) replay(size int) *trial {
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

// apply applies a part of the log.
func (c *checker) apply(t *trial, from, to, size int) {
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
			c.returns(t, i, t.machine.Apply(e.Entry))
		}
	}
}

func (c *checker) applyBatch(t *trial, batcher fsm.BatchApplier, from, to int) {
	var entries []raft.Entry
	for _, e := range c.log[from:to] {
		entries = append(entries, e.Entry)
	}
	entries = copied(entries)
	t.given = append(t.given, entries...)
	var b fsm.Batch
	b.Reset(slices.Clone(entries))
	if err := batcher.ApplyBatch(&b); err != nil {
		c.returns(t, from, err)
		return
	}
	for i := range entries {
		c.returns(t, from+i, b.Result(i))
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

// resume restores a snapshot that covers the first events, and applies the others.
func (c *checker) resume(t *trial, covered int, s *content) error {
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

// differ says where b differs from a, from an event on, or returns "".
func (c *checker) differ(a, b *trial, from int) string {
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

// stateDifference shows how two states differ. The snapshot of package typed means nothing to
// users, and any other may be binary, so it also names a field.
func stateDifference(a, b *trial) string {
	field, bytes := fieldDifference(a.machine, b.machine), difference(a.state, b.state)
	switch _, typed := a.machine.(typedMachine); {
	case field == "":
		return bytes
	case typed:
		return field
	}
	return bytes + "; " + field
}
