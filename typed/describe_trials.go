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

// TypedPanic returns the quoted value of the panic, and its stack.
func (e panicError) TypedPanic() (value string, stack []byte) { return e.found.value, e.found.stack }

// TypedTrial does a dry run of the entry's command, and returns the value and the stack of its panic. The stack is nil
// if there is no panic. Package rafttest calls it for state machines without a member, which would normally do the dry
// run.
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
