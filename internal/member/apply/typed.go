package apply

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// typedMachine is implemented by the state machines of package typed. It lets the applier inspect commands, which are
// otherwise opaque bytes.
type typedMachine interface {
	// RunningCommand describes the command being applied, even after it has panicked. The index is 0 if there is none.
	RunningCommand() (index raft.Index, name, argument string)
	// BeforeTrial returns cmd as the client submitted it. Package typed may try a command before proposing it, and
	// add data from that trial to the command. BeforeTrial strips that data.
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

// asSent returns c with the command exactly as the client submitted it. Package typed may add data to a command before
// proposing it, and that data can differ between retries. Stripping the data lets deduplication see that a retry equals
// the original.
func (a *Applier) asSent(c *message.Session) *message.Session {
	if a.typed == nil {
		return c
	}
	sent := *c
	sent.Command = a.typed.BeforeTrial(c.Command)
	return &sent
}
