package member

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
)

// Awaits avoids needless wake-ups of the member's event loop: most applied entries, and most log writes of a leader,
// require no action. The log writer and the applier first store their progress, and then ask [Awaits.Written] or
// [Awaits.Applied] whether to wake the loop.
//
// No needed wake-up is lost, because each iteration enables all wake-ups ([Awaits.All]) before it reads the progress.
// It disables the unneeded ones only at its end.
type Awaits struct{ waiting atomic.Uint32 }

// Each of these bits suppresses wake-ups of the member's event loop: writtenWaits for finished log writes, and
// appliedWaits for applied entries.
const (
	writtenWaits = 1 << iota
	appliedWaits
)

// All makes every finished log write and applied entry wake the event loop. The loop must call it in each iteration
// before reading its inputs.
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
