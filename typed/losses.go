package typed

import (
	"math"
	"sync/atomic"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// A state's type doesn't show whether it has two pointers to one value, or a time in a zone. So its values are
// inspected, and the member warns of data that a restart would lose. It still saves the state: often no command depends
// on that data, and without snapshots the log would grow forever.

// inspections holds the schedule and the last result of one machine's inspections.
type inspections struct {
	commands, due uint64 // commands applied so far, and the count at which inspectEarly runs next
	losses        atomic.Pointer[[]string]
}

// earlyLimit is how many values an inspection between snapshots may visit: a millisecond's worth.
const earlyLimit = 10_000

// inspectEarly inspects a small state whenever the number of applied commands has doubled, so that the member can warn
// long before its first snapshot. The caller holds the lock.
func (m *machine) inspectEarly(commands int) {
	i := &m.inspections
	if i.commands += uint64(commands); i.commands >= i.due {
		i.due = 2 * i.commands
		i.noteLosses(m.app.state.inspected.Inspect(m.state, earlyLimit))
	}
}

// inspectAll begins the full inspection for a snapshot. draft is the state's draft, or nil.
func (m *machine) inspectAll(draft *pack.Draft) *pack.Inspection {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if draft != nil && m.app.codec == nil {
		return draft.Inspect(m.state)
	}
	return m.app.state.inspected.Inspect(m.state, math.MaxInt)
}

// noteLosses finishes an inspection, and stores the losses that it finds. found is nil if the inspection was abandoned.
// The caller needs no lock.
func (i *inspections) noteLosses(found *pack.Inspection) {
	if found != nil {
		i.losses.Store(new(found.Losses()))
	}
}

// Losses implements bridge.Inspected.
func (i *inspections) Losses() []string {
	if losses := i.losses.Load(); losses != nil {
		return *losses
	}
	return nil
}
