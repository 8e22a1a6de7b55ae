package apply

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// typedMachine is a state machine of package typed, which knows more about its commands than their bytes.
type typedMachine interface {
	// RunningCommand describes the command that is being applied, or has panicked. The index is 0 if there is none.
	RunningCommand() (index raft.Index, name, argument string)
	// BeforeTrial returns cmd as its caller submitted it, without the data that the command's trial run has added.
	BeforeTrial(cmd []byte) []byte
}

// findTyped returns the [typedMachine] among a state machine and those that it wraps, or nil.
func findTyped(sm fsm.StateMachine) typedMachine {
	switch m := sm.(type) {
	case typedMachine:
		return m
	case interface{ Unwrap() fsm.StateMachine }:
		return findTyped(m.Unwrap())
	}
	return nil
}

// asSent returns a session's command as its caller submitted it, so that retries can be recognized. Each attempt of a
// typed command has its own trial run, which adds data, so the entries of two attempts may differ.
func (a *Applier) asSent(c *message.Session) *message.Session {
	if a.typed == nil {
		return c
	}
	sent := *c
	sent.Command = a.typed.BeforeTrial(c.Command)
	return &sent
}
