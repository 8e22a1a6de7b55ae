package member

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
)

// Awaits tells the log writer and the applier whether to wake the member's event loop when they make progress. Most
// finished writes of a leader, and most applied entries, require no action. Such progress is only stored, and the loop
// picks it up when it next runs.
//
// Invariant: no wake-up is lost. The writer or applier first stores its progress, and then calls [Awaits.Written] or
// [Awaits.Applied]. Each loop iteration first calls [Awaits.All], and then loads the progress. So if an iteration
// misses the progress, the writer's or applier's call comes after Awaits.All. That call returns true while the
// iteration is running. Afterwards it returns true if the iteration ended up waiting for such progress.
type Awaits struct{ waiting atomic.Uint32 }

// These bits are set for the kinds of progress that need not wake the member.
const (
	writtenWaits = 1 << iota
	appliedWaits
)

// All makes every finished write and applied entry wake the member, until the current iteration of the event loop ends.
// Call it before reading the iteration's inputs.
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
