package member

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
)

// Awaits says whether a finished write, or progress of the state machine, is worth a turn. Most
// finished writes of a leader change nothing, and neither do most entries that were applied. Such
// news stays where it is, and the next turn takes it.
//
// Invariant: whoever has news stores it and then asks; a turn calls All and then loads the news. So
// either that turn sees the news, or the answer is yes, or the answer was given for the state in
// which the turn has left the member. No wake-up is lost.
type Awaits struct{ waiting atomic.Uint32 }

// The kinds of news that can wait.
const (
	writtenWaits = 1 << iota
	appliedWaits
)

// All begins a turn, before any of its inputs are read: until it ends, all news is awaited.
func (a *Awaits) All() { a.waiting.Store(0) }

// Written reports whether the member needs a turn because a write has become durable.
func (a *Awaits) Written() bool { return a.waiting.Load()&writtenWaits == 0 }

// Applied reports whether the member needs a turn because the applier has made progress.
func (a *Awaits) Applied() bool { return a.waiting.Load()&appliedWaits == 0 }

// set ends a turn.
func (a *Awaits) set(o core.Shortcuts) {
	var waiting uint32
	if o.WrittenWaits {
		waiting |= writtenWaits
	}
	if o.AppliedWaits {
		waiting |= appliedWaits
	}
	a.waiting.Store(waiting)
}
