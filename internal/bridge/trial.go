package bridge

import (
	"context"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trier is a state machine of package typed that does a dry run (a trial) of each command before the command is
// proposed.
type Trier interface {
	// NeedsTrial reports whether cmd needs a dry run, by a call of Try, before it is proposed.
	NeedsTrial(cmd []byte) bool
	// Try does a dry run: it applies cmd to the local state, and rolls it back. It returns the bytes to propose, or an
	// error if cmd must be rejected. If confirmed is false, the state may be stale, and so the error may be wrong.
	//
	// Bytes that come with an error encode only the rejection. Propose them if the request may be a retry in a client
	// session, because only applying an entry reveals whether an earlier attempt succeeded.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// TrierOf returns sm as a [Trier], unwrapping sm if necessary. It returns nil if sm does not support dry runs of
// commands.
func TrierOf(sm fsm.StateMachine) Trier { return Find[Trier](sm) }
