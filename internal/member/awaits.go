package member

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
)

// Awaits tells the log writer and the applier whether their progress must wake the member. Most finished writes of a
// leader cause no output, and neither do most applied entries. Such progress is only stored, and the member's next turn
// picks it up.
//
// Invariant: no wake-up is lost. The writer or applier stores its progress, and then calls Written or Applied. A turn
// calls All, and then loads the progress. So if a turn misses the progress, Written or Applied is called after All.
// That call returns true during the turn, and afterwards returns what the member needed at the end of the turn.
type Awaits struct{ waiting atomic.Uint32 }

// These bits are set for the kinds of progress that need not wake the member.
const (
	writtenWaits = 1 << iota
	appliedWaits
)

// All makes every kind of progress wake the member until the current turn ends. Call it before reading the inputs.
func (a *Awaits) All() { a.waiting.Store(0) }

// Written reports whether the member needs a turn because a write has become durable.
func (a *Awaits) Written() bool { return a.waiting.Load()&writtenWaits == 0 }

// Applied reports whether the member needs a turn because the applier has made progress.
func (a *Awaits) Applied() bool { return a.waiting.Load()&appliedWaits == 0 }

// set records, at the end of a turn, which kinds of progress can wait for the next turn.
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
