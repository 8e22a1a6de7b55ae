// Package gauge measures a member's state machine and its process. It decides nothing. Package speed compares the batches with those of
// other members ([Machine.Totals]), and package admission needs the cost of single commands (commands.go). Neither has to know which
// kind of state machine is measured, or who reads the clock for it.
//
// The difficulty is to measure the state machine itself. A plain one also waits for its own lock, which the library can't see
// (queries.go, stalls.go). And a database takes some time for each batch, whatever its size (fixed.go).
package gauge

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/raft"
)

// Machine measures one state machine. Only the applier's goroutine may report batches and entries. Any goroutine may call
// the other methods.
type Machine struct {
	now     func() time.Duration
	queries queries
	// The commands are recorded either in meter or in uses, as kind says.
	kind  Kind
	meter calltime.Meter
	uses  calltime.History

	// mu guards the fields below, and those of queries that are not atomic.
	mu sync.Mutex
	// busy is the duration of the finished batches.
	busy time.Duration
	// batches counts the finished batches, and batched counts their entries.
	batches, batched uint64
	// applying is set during a batch, which has begun at begunAt, after the entry with the index after. Queries read it without mu.
	applying atomic.Bool
	begunAt  time.Duration
	after    raft.Index
	// size is the number of entries in that batch.
	size   uint64
	stalls stallFilter
	// fixed is nil unless the state machine applies each batch in one call.
	fixed *regression
}

// Start sets the clock. It must be called before the first batch. inOneCall is true for a state machine with ApplyBatch.
func (m *Machine) Start(now func() time.Duration, inOneCall bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = now
	if inOneCall {
		m.fixed = new(regression)
	}
}

// BeginBatch records that the applier begins a batch of entries, which follow the index applied.
func (m *Machine) BeginBatch(at time.Duration, applied raft.Index, entries int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applying.Store(true)
	m.begunAt, m.after, m.size = at, applied, uint64(entries)
	m.queries.beginStep(at)
}

// EndBatch records that the batch has ended at the index applied.
func (m *Machine) EndBatch(took time.Duration, applied raft.Index) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applying.Store(false)
	m.queries.endStep(m.begunAt + took)
	m.busy += took
	m.batches++
	m.batched += m.size
	if applied <= m.after {
		return
	}
	batch := speed.Batch{Took: took, Entries: float64(applied - m.after)}
	m.stalls.add(batch)
	if m.fixed != nil {
		m.fixed.add(batch)
	}
}

// Totals returns the work so far. It includes the batch that is under way, because a slow state machine may spend many seconds on
// one batch. For the kind [Typed] it counts only the commands' own time, without their trials and their waits for queries.
func (m *Machine) Totals(now time.Duration, applied raft.Index) speed.Work {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := speed.Work{Count: uint64(applied), Batches: m.batches, Batched: m.batched}
	var present time.Duration
	if m.applying.Load() {
		present = max(now-m.begunAt, 0)
		// Count the present batch only once one of its entries is applied. Otherwise package speed would multiply the previous
		// batch's time for an entry by the size of this batch.
		if applied > m.after {
			w.Batches++
			w.Batched += m.size
		}
	}
	w.Busy, w.Blocked = m.busy+present, m.queries.waitedUntil(now)
	if m.kind == Typed {
		w.Busy, w.Count = m.uses.CommandTotals()
		return w
	}
	w.BetweenStalls = m.stalls.between(present, applied > m.after)
	if m.fixed != nil {
		w.InOneCall, w.FixedShare = true, float32(m.fixed.share())
	}
	return w
}
