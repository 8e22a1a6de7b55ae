package bridge

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trier is a state machine of package typed that runs each command on trial before the command is proposed.
type Trier interface {
	// NeedsTrial reports whether cmd must be passed to Try.
	NeedsTrial(cmd []byte) bool
	// Try runs a command as if it were the entry next, and undoes its changes. It returns the command to propose, or
	// why nothing may be proposed. Unless confirmed is set, the state may be that of a deposed leader, and the caller
	// must not trust an error.
	Try(cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// TrierOf returns the [Trier] among a state machine and those that it wraps, or nil.
func TrierOf(sm fsm.StateMachine) Trier { return Find[Trier](sm) }
