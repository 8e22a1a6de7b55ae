package member

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
)

// Awaits avoids needless wake-ups of the member's event loop. Most finished log writes of a leader, and most applied
// entries, require no action. The log writer and the applier therefore store their progress, and then ask
// [Awaits.Written] or [Awaits.Applied] whether to wake the loop.
//
// Invariant: no needed wake-up is lost. Each iteration of the loop enables all wake-ups ([Awaits.All]) before it loads
// the progress. Only at its end does it disable the wake-ups that it does not need. So progress that arrives too late
// for an iteration wakes the loop again, unless the loop has no use for it yet.
type Awaits struct{ waiting atomic.Uint32 }

// Each of these bits suppresses wake-ups of the member's event loop: writtenWaits for finished log writes, and
// appliedWaits for applied entries.
const (
	writtenWaits = 1 << iota
	appliedWaits
)

// All enables wake-ups of the event loop for every finished log write and applied entry. The loop must call it at the
// start of each iteration, before reading its inputs. Unneeded wake-ups are disabled again when the iteration ends.
func (a *Awaits) All() { a.waiting.Store(0) }

// Written reports whether the log writer must wake the member's event loop when a write has become durable.
func (a *Awaits) Written() bool { return a.waiting.Load()&writtenWaits == 0 }

// Applied reports whether the applier must wake the member's event loop after applying entries.
func (a *Awaits) Applied() bool { return a.waiting.Load()&appliedWaits == 0 }

// set records whether finished log writes and applied entries need to wake the member. It is called at the end of each
// event loop iteration.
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
