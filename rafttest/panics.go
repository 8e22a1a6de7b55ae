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

// With typed.Atomic, a member runs each command on trial, and refuses one that panics. The group goes on, but the
// command still has a bug, so the test's author gets a note. The simulator and the checker put commands into a log
// without a real member, so they run that trial themselves.

// panicNote describes a command that has panicked on trial.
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

// panicsOnTrial returns a note if a member would refuse the command of an entry, because it panics in the machine's
// present state.
func panicsOnTrial(m fsm.StateMachine, e raft.Entry) (_ note, panics bool) {
	if t, typed := m.(typedMachine); typed {
		if value, stack := t.TypedTrial(e); stack != nil {
			return panicNote(m, e.Data, value, stack), true
		}
	}
	return note{}, false
}

// firstReplay is [checker.replay] for a checker's first state machine. It removes the repeated commands from the log
// that a member would have refused.
func (c *checker) firstReplay() *trial {
	t := c.begin()
	c.apply(t, 0, c.past, 1)
	for i := c.past; i < len(c.log); {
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

// panicError is in the error of a command that has panicked on trial.
type panicError interface {
	error
	TypedPanic() (value string, stack []byte)
}

// NeedsTrial is called by the member, which takes the observer for the machine that runs its trials.
func (o *observer) NeedsTrial(cmd []byte) bool {
	t, typed := typedWithin(o.machine).(typedMachine)
	return typed && t.NeedsTrial(cmd)
}

// Try passes a trial on, and notes a panic for which the member refuses the command.
func (o *observer) Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	m := typedWithin(o.machine)
	proposal, err := m.(typedMachine).Try(ctx, cmd, next, confirmed)
	if p, panicked := errors.AsType[panicError](err); panicked && confirmed {
		value, stack := p.TypedPanic()
		o.panics.add(panicNote(m, cmd, value, stack))
	}
	return proposal, err
}

// refusedPanics are the panics that the members of a [Group] have found on trial. Any goroutine may add one.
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

// reportPanics tells the test about the commands that the members have refused since its last call.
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
