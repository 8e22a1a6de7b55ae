package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// failureWithKey returns the error that the caller of a command with a [Key] gets.
//
// Most refusals come before the table of keys is consulted. They say that this call has appended nothing, but the call
// may be the retry of one that was applied. So every such error says that, unless the code that made it has looked the
// key up and marked the error with [bridge.KeyUnused]. The outcome stays [raft.NotAppended], which is about this call.
func failureWithKey(err error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, ErrKeyReused) || errors.Is(err, bridge.ErrKeyUnused) {
		return err
	}
	refusal, ok := err.(*raft.Error)
	if !ok { // a Target of the program has wrapped it
		return fmt.Errorf("%w; %w", err, bridge.ErrKeyUnchecked)
	}
	explained := *refusal // concurrent calls may share the original
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, bridge.ErrKeyUnchecked)
	return &explained
}
