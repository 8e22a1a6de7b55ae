package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// failureWithKey adds [bridge.ErrKeyUnchecked] to the error of a rejected command that has an idempotency key. That
// warns the caller that an earlier call with the same key may have been applied, although this call has the outcome
// [raft.NotAppended].
//
// Most rejections need the warning, because they happen before the key is looked up. The others are returned unchanged.
func failureWithKey(err error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, ErrKeyReused) || errors.Is(err, bridge.ErrKeyUnused) {
		return err
	}
	refusal, ok := err.(*raft.Error)
	// err may not be a *raft.Error if the user's own [Target] implementation has wrapped it.
	if !ok {
		return fmt.Errorf("%w; %w", err, bridge.ErrKeyUnchecked)
	}
	// Modify a copy of the error, because concurrent calls may share the original.
	explained := *refusal
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, bridge.ErrKeyUnchecked)
	return &explained
}
