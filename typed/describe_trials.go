package typed

import "github.com/jraft-go/jraft/raft"

// These methods let package rafttest see the panics that the trials of an [Atomic] application find.

// panicError is the refusal of a command that has panicked on trial.
type panicError struct {
	error
	found *trialPanic
}

func (e panicError) Unwrap() error { return e.error }

// TypedPanic returns the quoted value of the panic, and its stack.
func (e panicError) TypedPanic() (value string, stack []byte) { return e.found.value, e.found.stack }

// TypedTrial runs an entry on trial, for a machine that has no member to do that. The stack is nil unless the entry's
// command would panic if it were applied next.
func (m *machine) TypedTrial(e raft.Entry) (value string, stack []byte) {
	c, command := m.lookUp(e.Data)
	if command == nil || c.refusal != nil || !m.NeedsTrial(e.Data) {
		return "", nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keyTimeLeft(&c, e.Time) > 0 {
		return "", nil // a retry gets the first result, and the method is not called
	}
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	if _, p := m.callAndRollBack(&e, &c); p != nil {
		return p.value, p.stack
	}
	return "", nil
}
