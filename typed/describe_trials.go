package typed

import "github.com/jraft-go/jraft/raft"

// An [Atomic] application does a dry run (a trial) of each command before proposing it. The methods in this file let
// package rafttest see the panics in those dry runs.

// panicError is the error for a command that was rejected because it panicked in the dry run before its proposal.
type panicError struct {
	error
	found *trialPanic
}

func (e panicError) Unwrap() error { return e.error }

// TypedPanic returns the value with which the command has panicked, as quoted text, and the stack trace.
func (e panicError) TypedPanic() (value string, stack []byte) { return e.found.value, e.found.stack }

// TypedTrial runs the command in e and rolls it back. If the command panics, TypedTrial returns the panic's value and
// stack; otherwise the stack is nil. A real member makes this test before each proposal. Package rafttest calls
// TypedTrial when it drives a state machine without a member.
func (m *machine) TypedTrial(e raft.Entry) (value string, stack []byte) {
	c, command := m.lookUp(e.Data)
	if command == nil || c.refusal != nil || !m.NeedsTrial(e.Data) {
		return "", nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keyTimeLeft(&c, e.Time) > 0 {
		// The command is a retry of one that was already applied. It won't run again, so it can't panic.
		return "", nil
	}
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	if _, p := m.callAndRollBack(&e, &c); p != nil {
		return p.value, p.stack
	}
	return "", nil
}
