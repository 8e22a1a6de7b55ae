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
	// Try test-runs cmd on the local state as if it were the log entry with the given ID, and rolls it back. It returns
	// the bytes to propose, or an error if cmd must be rejected. The caller sets confirmed if it knows that the local
	// state is up to date. Otherwise it must not trust an error.
	//
	// Along with an error, Try may return a command that only records the rejection. The caller proposes that command
	// if the request may be a retry in a client session. Only applying the entry shows whether an earlier attempt has
	// succeeded.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// TrierOf returns the [Trier] among a state machine and those that it wraps, or nil.
func TrierOf(sm fsm.StateMachine) Trier { return Find[Trier](sm) }
