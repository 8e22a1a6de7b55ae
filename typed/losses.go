package typed

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file warns about state that would change if it were saved and restored, such as two pointers to one value, or a
// time with a time zone. Types don't reveal such cases, so the member inspects the actual values. It takes snapshots
// despite a warning: the change is often harmless, and without snapshots the log would grow forever.

// inspections tracks the checks of the state for data that a snapshot would lose: when the next check is due, and what
// the last check has found.
type inspections struct {
	// commands counts the applied commands. When commands >= due, the state is checked for data that a snapshot would
	// lose.
	commands, due uint64
	losses        atomic.Pointer[[]string]

	// staleMaps holds the messages of the last [rebuildCheck].
	staleMaps atomic.Pointer[[]string]
	// nextRebuildCheck is the earliest time at which a snapshot includes another [rebuildCheck], or nil.
	nextRebuildCheck atomic.Pointer[time.Time]
}

// earlyLimit bounds how many values of the state inspectEarly visits when it looks for data that a snapshot would lose.
// Visiting that many takes about a millisecond.
const earlyLimit = 10_000

// earlyEntries is the largest number of entries in all Maps for which inspectEarly also checks the unstored Maps.
const earlyEntries = 1000

// rebuildRest is how many times longer than a [rebuildCheck] has taken the next one waits. That bounds the share of one
// processor that the checks use.
const rebuildRest = 50

// inspectEarly searches the state for data that a snapshot would lose, so that the member can warn long before its
// first snapshot. It does so each time the number of applied commands has doubled, and gives up if the state is large.
// The caller holds m.mu.
func (m *store) inspectEarly(commands int) {
	i := &m.inspections
	i.commands += uint64(commands)
	if i.commands >= i.due {
		i.due = 2 * i.commands
		t := &m.app.state
		found := t.inspected.Inspect(m.state, earlyLimit)
		i.noteLosses(found)
		if found != nil && t.mapEntries(m.state) <= earlyEntries {
			i.staleMaps.Store(new(t.checkRebuild(m.state)))
		}
	}
}

// beginRebuildCheck returns the check of the unstored Maps for a snapshot with the given draft, or nil if none is due.
func (m snapshots) beginRebuildCheck(draft encodedState) *rebuildCheck {
	if next := m.nextRebuildCheck.Load(); next != nil && time.Now().Before(*next) {
		return nil
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.app.state.beginRebuildCheck(m.state, draft)
}

// runRebuildCheck runs c, unless it is nil, and stores its warnings. The caller needs no lock.
func (i *inspections) runRebuildCheck(ctx context.Context, c *rebuildCheck) {
	if c == nil {
		return
	}
	begun := time.Now()
	if found := c.run(ctx); ctx.Err() == nil {
		i.staleMaps.Store(&found)
	}
	// A quick check is not worth skipping.
	if took := time.Since(begun); took > 100*time.Millisecond {
		i.nextRebuildCheck.Store(new(time.Now().Add(rebuildRest * took)))
	}
}

// inspectAll starts searching the whole state for data that a snapshot would lose. draft is the partly encoded
// snapshot, or nil if the state has its own Snapshot method.
func (m snapshots) inspectAll(draft *pack.Draft) *pack.Inspection {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if draft != nil && m.app.codec == nil {
		return draft.Inspect(m.state)
	}
	return m.app.state.inspected.Inspect(m.state, math.MaxInt)
}

// noteLosses stores warnings about data that a snapshot would lose. It does nothing if the search was abandoned (found
// is nil). The caller needs no lock.
func (i *inspections) noteLosses(found *pack.Inspection) {
	if found != nil {
		i.losses.Store(new(found.Losses()))
	}
}

// Losses implements bridge.Machine.
func (i *inspections) Losses() (all []string) {
	for _, found := range []*[]string{i.losses.Load(), i.staleMaps.Load()} {
		if found != nil {
			all = append(all, *found...)
		}
	}
	return all
}
