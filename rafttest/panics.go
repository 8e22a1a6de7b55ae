package rafttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// With typed.Atomic, a member first makes a trial run of each command, and rejects the command if that run panics. The
// group keeps working, but the command still has a bug, so the test logs a note. The simulator and the checker put
// commands into a log without a real member, so they make the trial run themselves.

// panicNote describes a command that has panicked in its trial run.
func panicNote(m fsm.StateMachine, cmd []byte, value string, stack []byte) note {
	name, _, _ := m.(typedMachine).TypedCommand(cmd)
	return note{"panic in " + name, fmt.Sprintf("the command %s panics: %s\nWith typed.Atomic its caller gets an error, "+
		"and nothing changes. Correct the command, or let it return an error\n%s", commandText(m, cmd), value,
		commandFrames(string(stack)))}
}

// commandFrames returns the part of a stack that lies between a panic and the call of the command.
func commandFrames(stack string) string {
	if _, below, found := strings.Cut(stack, "\npanic("); found {
		stack = "panic(" + below
	}
	stack, _, _ = strings.Cut(stack, "\n"+typedPackage+".newMethod")
	return stack
}

// panicsOnTrial makes a trial run of the entry's command in the current state of m. If the command panics, so that a
// member would reject it, panicsOnTrial returns a note and true.
func panicsOnTrial(m fsm.StateMachine, e raft.Entry) (_ note, panics bool) {
	if t, typed := m.(typedMachine); typed {
		if value, stack := t.TypedTrial(e); stack != nil {
			return panicNote(m, e.Data, value, stack), true
		}
	}
	return note{}, false
}

// firstReplay applies c.log to a new state machine, and must run before any other replay. It does a dry run of each
// extra command that [checker.repeat] has appended. If the dry run panics, it removes the command from c.log, because a
// real member would have rejected it.
func (c *checker) firstReplay() *replayRun {
	t := c.begin()
	c.apply(t, 0, c.numApplied, 1)
	for i := c.numApplied; i < len(c.log); {
		c.at.Store(int64(i))
		if n, panics := panicsOnTrial(t.machine, c.log[i].Entry); panics {
			c.notes.add(n)
			c.log = slices.Delete(c.log, i, i+1)
			continue
		}
		c.apply(t, i, i+1, 1)
		i++
	}
	t.results, t.values, t.state = t.results[:len(c.log)], t.values[:len(c.log)], c.stateOf(t.machine)
	return t
}

// panicError is wrapped by the error of a command that has panicked in its trial run.
type panicError interface {
	error
	TypedPanic() (value string, stack []byte)
}

// NeedsTrial forwards the call to the typed state machine, if there is one. A member looks for this method and for Try
// on the observer.
func (o *observer) NeedsTrial(cmd []byte) bool {
	t, typed := typedWithin(o.machine).(typedMachine)
	return typed && t.NeedsTrial(cmd)
}

// Try forwards a trial run to the typed state machine, and records a panic for which the member rejects the command.
func (o *observer) Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	m := typedWithin(o.machine)
	proposal, err := m.(typedMachine).Try(ctx, cmd, next, confirmed)
	if p, panicked := errors.AsType[panicError](err); panicked && confirmed {
		value, stack := p.TypedPanic()
		o.panics.add(panicNote(m, cmd, value, stack))
	}
	return proposal, err
}

// refusedPanics collects notes on the commands that the members of a [Group] have rejected because their trial run
// panicked. It is safe for concurrent use.
type refusedPanics struct {
	mu    sync.Mutex
	notes notes
}

func (r *refusedPanics) add(n note) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes.add(n)
}

func (r *refusedPanics) list() notes {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.notes)
}

// reportPanics reports the commands that the members have rejected for a panic since the last call.
func (g *Group) reportPanics() {
	g.t.Helper()
	if !g.strict {
		g.logNotes(g.panics.list())
		return
	}
	for _, n := range g.noted.add(g.panics.list()...) {
		g.t.Errorf("rafttest: %s%s", n.text, g.replay)
	}
}
