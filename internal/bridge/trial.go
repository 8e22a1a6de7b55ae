package bridge

import (
	"context"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trier is a state machine of package typed that runs each command on trial before the command is proposed.
type Trier interface {
	// NeedsTrial reports whether cmd must be passed to Try.
	NeedsTrial(cmd []byte) bool
	// Try runs a command as if it were the log entry with the ID next, and undoes its changes. It returns the command
	// to propose, or why the command is refused. Unless confirmed is set, the state may be that of a deposed leader,
	// and the caller must not trust an error.
	//
	// With an error it may also return a command, which only records that refusal. The caller proposes that command if
	// the call may be a retry in a session, because only the log can tell whether an earlier attempt was applied.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// TrierOf returns the [Trier] among a state machine and those that it wraps, or nil.
func TrierOf(sm fsm.StateMachine) Trier { return Find[Trier](sm) }
