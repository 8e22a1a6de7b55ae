package bridge

import (
	"context"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trier is a state machine of package typed that does a dry run (a trial) of each command before the command is
// proposed.
type Trier interface {
	// NeedsTrial reports whether cmd must be passed to Try.
	NeedsTrial(cmd []byte) bool
	// Try does a dry run of cmd as if it were the log entry with the ID next, and undoes its changes. It returns the
	// command to propose, or an error if cmd must be rejected. If confirmed is false, the state may be that of a
	// deposed leader, so the caller must not trust an error.
	//
	// Try may return both an error and a command. That command only records the rejection. The caller proposes it if
	// the call may be a retry in a client session, because only the log can tell whether an earlier attempt was
	// applied.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// TrierOf returns the [Trier] among a state machine and those that it wraps, or nil.
func TrierOf(sm fsm.StateMachine) Trier { return Find[Trier](sm) }
