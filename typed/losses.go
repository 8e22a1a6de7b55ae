package typed

import (
	"math"
	"sync/atomic"
)

// No type says whether a state has two pointers to one value, or a time in a zone. So its values
// are inspected, and the member warns of what a restart would lose. It still saves the state: often
// no command depends on what is lost, and without snapshots the log would grow for ever.

// inspections are those of one machine.
type inspections struct {
	commands, due uint64 // how many were applied, and after how many the next early one is
	losses        atomic.Pointer[[]string]
}

// earlyLimit is how many values an inspection between snapshots may visit: a millisecond's worth.
const earlyLimit = 10_000

// inspectEarly lets a program warn long before its first snapshot. It inspects a small state
// whenever the number of commands has doubled. The caller holds the lock.
func (m *machine[S]) inspectEarly(commands int) {
	i := &m.inspections
	if i.commands += uint64(commands); i.commands >= i.due {
		i.due = 2 * i.commands
		m.inspect(earlyLimit)()
	}
}

// inspectAll is inspect for a snapshot.
func (m *machine[S]) inspectAll() (finish func()) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.inspect(math.MaxInt)
}

// inspect visits the state, under the caller's lock. Finish does the rest, and needs no lock.
func (m *machine[S]) inspect(limit int) (finish func()) {
	found := m.app.state.inspected.Inspect(m.state, limit)
	return func() {
		if found != nil {
			m.inspections.losses.Store(new(found.Losses()))
		}
	}
}

// Losses implements bridge.Inspected.
func (i *inspections) Losses() []string {
	if losses := i.losses.Load(); losses != nil {
		return *losses
	}
	return nil
}
