package typed

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
)

// This file warns about state that would change if it were saved and restored, such as two pointers to one value, or a
// time with a time zone. Types don't reveal such cases, so the member inspects the actual values. It takes snapshots
// despite a warning: the change is often harmless, and without snapshots the log would grow forever.

// inspections tracks the checks of the state for data that a snapshot would lose: when the next check is due, and what
// the last check has found.
type inspections struct {
	typ *statetype.Type
	// commands counts the applied commands. When commands >= due, the state is checked for data that a snapshot would
	// lose.
	commands, due uint64
	losses        atomic.Pointer[[]string]
}

// earlyLimit bounds how many values of the state inspectEarly visits when it looks for data that a snapshot would lose.
// Visiting that many takes about a millisecond.
const earlyLimit = 10_000

// inspectEarly searches the state for data that a snapshot would lose, so that the member can warn long before its
// first snapshot. It does so each time the number of applied commands has doubled, and gives up if the state is large.
// The caller holds the write lock.
func (i *inspections) inspectEarly(state any, commands int) {
	i.commands += uint64(commands)
	if i.commands >= i.due {
		i.due = 2 * i.commands
		i.noteLosses(i.typ.Inspect(state, earlyLimit))
	}
}

// inspectAll searches the whole state for data that a snapshot would lose.
func (i *inspections) inspectAll(s *store.Store) {
	var found *pack.Inspection
	s.Capture(func(d *store.Data) { found = i.typ.Inspect(d.State, math.MaxInt) })
	i.noteLosses(found)
}

// noteLosses stores warnings about data that a snapshot would lose. It does nothing if the search was abandoned (found
// is nil). The caller needs no lock.
func (i *inspections) noteLosses(found *pack.Inspection) {
	if found != nil {
		i.losses.Store(new(found.Losses()))
	}
}

// Losses implements bridge.Machine.
func (i *inspections) Losses() []string {
	if found := i.losses.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}
