package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// failureWithKey adds [bridge.ErrKeyUnchecked] to err if a command was rejected before its idempotency key was looked
// up. That warns the caller that an earlier call with the same key may have been applied. The outcome stays
// [raft.NotAppended], which describes only this call.
func failureWithKey(err error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, ErrKeyReused) || errors.Is(err, bridge.ErrKeyUnused) {
		return err
	}
	refusal, ok := err.(*raft.Error)
	// A custom [Target] may have wrapped the *raft.Error.
	if !ok {
		return fmt.Errorf("%w; %w", err, bridge.ErrKeyUnchecked)
	}
	// Modify a copy of the error, because concurrent calls may share the original.
	explained := *refusal
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, bridge.ErrKeyUnchecked)
	return &explained
}
