package rafttest

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Without typed.NoRollback, a member tries each command before proposing it, and rejects a command that panics. The group
// survives, but the panic is still a bug, so this file reports it as a warning. It also tries the commands that
// rafttest adds to a log directly.

// panicNote builds the warning for a command that has panicked in the trial before its proposal.
func panicNote(m fsm.StateMachine, cmd []byte, value string, stack []byte) note {
	name, _, _ := m.(typedMachine).TypedCommand(cmd)
	return note{"panic in " + name, fmt.Sprintf("the command %s panics: %s\nIts caller gets an error, "+
		"and nothing changes. Correct the command, or let it return an error\n%s", commandText(m, cmd), value,
		commandFrames(string(stack)))}
}

// commandFrames trims the stack trace of a command that has panicked. It keeps the frames from the panic down to the
// user's command function.
func commandFrames(stack string) string {
	if _, below, found := strings.Cut(stack, "\npanic("); found {
		stack = "panic(" + below
	}
	stack, _, _ = strings.Cut(stack, "\n"+typedPackage+".newMethod")
	return stack
}

// panicsOnTrial tries the command in e on the current state of m, as a member does before proposing it. If the command
// panics, it returns a warning and true.
func panicsOnTrial(m fsm.StateMachine, e raft.Entry) (_ note, panics bool) {
	if t, typed := m.(typedMachine); typed {
		if value, stack := t.TypedTrial(e); stack != nil {
			return panicNote(m, e.Data, value, stack), true
		}
	}
	return note{}, false
}

// firstReplay applies c.log to a new state machine. The log ends with extra commands that no member has validated.
// firstReplay deletes those that panic, as a member would have rejected them. So it must run before any other replay.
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
		c.log[i].Data = refuseDuplicate(t.machine, c.log[i].Entry)
		c.apply(t, i, i+1, 1)
		i++
	}
	t.results, t.values, t.state = t.results[:len(c.log)], t.values[:len(c.log)], c.stateOf(t.machine)
	return t
}

// refusedPanics collects warnings about commands that a member has refused to propose, because they panicked on trial.
// It is safe for concurrent use.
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

// reportPanics reports the commands that members have rejected because they panicked on trial. Each is reported once:
// as a test failure with WithStrictChecks, and otherwise as a warning.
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
