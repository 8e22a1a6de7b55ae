package typed

import "github.com/jraft-go/jraft/raft"

// With the [Atomic] option, each command gets a dry run before it is proposed. This file exposes panics in those dry
// runs to package rafttest.

// panicError is the error for a command that was rejected because it panicked in the dry run before its proposal.
type panicError struct {
	error
	found *trialPanic
}

func (e panicError) Unwrap() error { return e.error }

// TypedPanic returns the value with which the command has panicked, as quoted text, and the stack trace.
func (e panicError) TypedPanic() (value string, stack []byte) { return e.found.value, e.found.stack }

// TypedTrial runs the command in e and rolls it back, so that package rafttest can imitate a member's dry run before a
// proposal. It returns the value and stack of a panic, or a nil stack if there was none.
func (m probe) TypedTrial(e raft.Entry) (value string, stack []byte) {
	c, command := m.lookUp(e.Data)
	if command == nil || c.refusal != nil || !trials(m).NeedsTrial(e.Data) {
		return "", nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if trials(m).keyTimeLeft(&c, e.Time) > 0 {
		// The command is a retry of one that was already applied. It won't run again, so it can't panic.
		return "", nil
	}
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	if _, p := trials(m).callAndRollBack(&e, &c); p != nil {
		return p.value, p.stack
	}
	return "", nil
}
