package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// failureWithKey returns the error that the caller of a command with a [Key] gets.
//
// Most refusals happen before the table of keys is consulted. They say that this call has appended nothing, but an
// earlier call with the same key may have been applied. So every such error gets the warning [bridge.ErrKeyUnchecked],
// unless the key was looked up and the error is marked with [bridge.KeyUnused]. The outcome stays [raft.NotAppended],
// which describes only this call.
func failureWithKey(err error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, ErrKeyReused) || errors.Is(err, bridge.ErrKeyUnused) {
		return err
	}
	refusal, ok := err.(*raft.Error)
	if !ok { // a user's Target has wrapped the error
		return fmt.Errorf("%w; %w", err, bridge.ErrKeyUnchecked)
	}
	explained := *refusal // concurrent calls may share the original
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, bridge.ErrKeyUnchecked)
	return &explained
}
