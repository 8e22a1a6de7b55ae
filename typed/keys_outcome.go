package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// failureWithKey adds the warning [bridge.ErrKeyUnchecked] to the error of a rejected command that has an idempotency
// key.
//
// The outcome [raft.NotAppended] describes only this call: an earlier call with the same key may have been applied.
// Most rejections happen before the key is looked up, so they can't rule that out. The warning is omitted if the error
// shows that the key was looked up.
func failureWithKey(err error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, ErrKeyReused) || errors.Is(err, bridge.ErrKeyUnused) {
		return err
	}
	refusal, ok := err.(*raft.Error)
	// The error has another type if the user's own [Target] implementation has wrapped it.
	if !ok {
		return fmt.Errorf("%w; %w", err, bridge.ErrKeyUnchecked)
	}
	// Modify a copy of the error, because concurrent calls may share the original.
	explained := *refusal
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, bridge.ErrKeyUnchecked)
	return &explained
}
