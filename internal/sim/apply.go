package sim

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/sim/witness"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// job is work for the applier: entries to apply and late answers, or a snapshot to restore.
type job struct {
	apply.Work
	snapshot snapshot.Reader
}

// applyNext applies the next job in the queue, unless one is being applied.
func (m *member) applyNext() {
	if m.applying || m.hung || len(m.applyQueue) == 0 {
		return
	}
	m.applying = true
	slow := m.c.fire(swarm.SlowApply, m.Index, m.draw.Chance(m.c.swarm.Rate[swarm.SlowApply]))
	d := m.draw.Wait(m.c.swarm.ApplyTime)
	if more := m.draw.Unit(); slow {
		d += time.Duration(more * float64(m.c.swarm.Span[swarm.SlowApply]))
	}
	m.after(d, func() {
		next := m.applyQueue[0]
		m.applyQueue, m.applying = m.applyQueue[1:], false
		if next.Keep {
			m.snapshots.Applier.KeepResults(true)
		}
		if next.snapshot != nil {
			m.restore(next.snapshot)
		} else if len(next.Entries) > 0 {
			m.apply(next.Entries, next.Waiters)
		}
		for _, late := range next.Late {
			m.snapshots.Applier.Answer(late.At, late.Waiter)
		}
		if next.snapshot == nil {
			m.snapshots.Applier.KeepResults(next.Keep)
		}
		if m.core == nil {
			return // applying has stopped the member
		}
		m.input(nil, func(now time.Duration) {
			m.core.Applied(now, m.snapshots.Applier.Applied())
			m.core.AppliedTime(now, m.snapshots.Applier.Time())
		})
		m.snapshots.Applied()
		m.applyNext()
	})
}

// hang keeps the state machine from returning, until the member is restarted or the cluster heals.
func (m *member) hang() { m.hung = m.core != nil }

// wake lets the state machine return.
func (m *member) wake() {
	m.hung = false
	m.applyNext()
}

// apply gives a batch to the applier, which notifies the waiting clients.
func (m *member) apply(batch []raft.Entry, waiters []apply.Waiter) {
	m.c.history.Applied(m.Member, m.snapshots.Applier.Applied(), batch)
	err := m.snapshots.Applier.Apply(batch, waiters)
	if err != nil && (m.crashIfPoweredOff(err) || m.failedToStage(err)) {
		return
	}
	if broken := (*witness.Broken)(nil); errors.As(err, &broken) { // the applier has recovered it
		m.c.check(false, broken.Invariant, "%s", broken.What)
	}
	m.c.check(err == nil, "I22 exactly-once apply", "m%d: %v", m.Index, err)
	m.note("apply", uint64(batch[0].Index), uint64(len(batch)))
	m.staged(batch)
	m.settle()
}

// restore replaces the state by that of an installed snapshot.
func (m *member) restore(r snapshot.Reader) {
	m.snapshots.Restore(r)
	m.settle()
}

// failedToStage stops the member if a backup could not be staged because of an injected error. It
// reports whether it did.
func (m *member) failedToStage(err error) bool {
	if !storage.Injected(err) {
		return false
	}
	m.fails(err)
	return true
}

// staged has the state checked after a batch with chunks of a backup.
func (m *member) staged(batch []raft.Entry) {
	for i := range batch {
		if batch[i].Kind == raft.EntryRestore {
			m.c.history.Staged(m.Member, m.snapshots.At(), &m.snapshots.Machine.State)
			return
		}
	}
}
