package sim

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file simulates a host's budgets of memory for committed and for unwritten entries. With Config.HostMemory, the members
// of a host share real budgets, and a checker compares them with what their state machines and their disk were given
// (invariant I31). Otherwise each member finds its budgets exhausted at random.

// minApplyBytes is how much may wait for a state machine while a real budget is exhausted.
const minApplyBytes = 600

// minUnwrittenBytes is how much may wait for the disk while a budget is exhausted.
const minUnwrittenBytes = 500

// memoryUse is a member's use of its host's memory.
type memoryUse struct {
	charged [budgetKinds]int64
	// isExhausted is the drawn state of the budget, in a run without Config.HostMemory.
	isExhausted bool
	// lastRoom is what the other members had left of the budget for unwritten entries, when this one last looked.
	lastRoom int64

	// The remaining fields belong to the checker, which does not trust the charges.
	unapplied []appliedBatch
	// wasOverdrawn is set if the host's unapplied entries exceeded the budget when the member's turn began.
	wasOverdrawn bool
	// read is the limit of the latest read for the state machine, until entries are next passed on. It is 0 otherwise.
	read int

	unwritten []unwrittenBatch
	// diskWasOverdrawn is set if the host's unwritten commands exceeded the budget when the member's turn began.
	diskWasOverdrawn bool
}

// unwrittenBatch is the size of the commands in a write that the member does not know to be durable.
type unwrittenBatch struct {
	seq   uint64
	bytes int
}

// budgetKind selects one of a host's budgets.
type budgetKind int

const (
	committedBudget budgetKind = iota
	unwrittenBudget
	budgetKinds
)

// appliedBatch is a run of entries that a state machine has been given.
type appliedBatch struct {
	last  raft.Index
	bytes int
}

// budget is a member's handle on one of its host's budgets. It implements member.Budget.
type budget struct {
	*member
	kind budgetKind
}

// Free implements member.Budget.
func (b budget) Free() int64 {
	if !b.hasBudget() {
		if b.memory.isExhausted {
			return -1
		}
		return math.MaxInt32
	}
	free := int64(b.host.s.memory)
	for _, m := range b.host.members {
		free -= m.memory.charged[b.kind]
	}
	return free
}

// Charge implements member.Budget.
func (b budget) Charge(bytes int64) { b.memory.charged[b.kind] += bytes }

func (m *member) hasBudget() bool { return m.host != nil && m.host.s.memory > 0 }

func (m *member) sharedMemory() decide.SharedMemory {
	shared := decide.SharedMemory{
		Budget: budget{m, committedBudget}, MinApplyBytes: 1, Unit: 1,
		Unwritten: budget{m, unwrittenBudget}, MinUnwrittenBytes: minUnwrittenBytes,
	}
	if m.hasBudget() {
		shared.MinApplyBytes = minApplyBytes
	}
	return shared
}

// limitMemory runs before each turn on a host.
func (m *member) limitMemory() {
	if !m.hasBudget() {
		return
	}
	total, unwritten := 0, 0
	for _, other := range m.host.members {
		total, unwritten = total+other.unappliedBytes(), unwritten+other.unwrittenBytes()
	}
	m.memory.diskWasOverdrawn = unwritten > m.host.s.memory
	m.memory.unwritten = slices.DeleteFunc(m.memory.unwritten, func(b unwrittenBatch) bool { return b.seq <= m.in.Written })
	m.memory.wasOverdrawn = total > m.host.s.memory
	m.setLimits(m.in.Messages)
}

// setLimits lets the member look at its budgets. Room that has appeared is an input for a leader, whose commands may wait for it.
func (m *member) setLimits(received []raft.Message) {
	room := budget{m, unwrittenBudget}.Free()
	if m.hasBudget() {
		room += m.memory.charged[unwrittenBudget]
	}
	if room > m.memory.lastRoom && m.Status.Role == core.Leader && m.Status.PendingBytes > 0 {
		m.inputs++
	}
	m.memory.lastRoom = room
	m.machine.LimitMemory(received)
}

// freeMemory runs after each turn on a host. It randomly frees the member's buffers, as a Host does when a member is idle.
func (m *member) freeMemory() {
	drawn := m.draw.Pick(16)
	if drawn == 0 {
		m.machine.Shrink()
		m.applyQueue.Shrink()
		m.snapshots.Applier.Shrink()
	}
	if m.hasBudget() {
		m.machine.ChargeMemory(decide.NoReader)
	} else if drawn >= 1 && drawn <= 4 {
		m.memory.isExhausted = drawn == 1
		m.machine.ChargeMemory(decide.NoReader)
		m.setLimits(nil)
	}
}

// unappliedBytes returns the size of the batches that the member's state machine has not finished.
func (m *member) unappliedBytes() (sum int) {
	m.memory.unapplied = slices.DeleteFunc(m.memory.unapplied, func(b appliedBatch) bool {
		return b.last <= m.snapshots.Applier.Applied()
	})
	for _, b := range m.memory.unapplied {
		sum += b.bytes
	}
	return sum
}

// limitFetch checks a read for the state machine against the budget. It also shortens a read for a peer, as the engine
// does while the budget is exhausted.
func (m *member) limitFetch(f core.Fetch) core.Fetch {
	if !m.hasBudget() {
		return f
	}
	if f.Peer != "" {
		f.MaxBytes = min(f.MaxBytes, max(int(budget{m, committedBudget}.Free()), minApplyBytes))
		return f
	}
	m.memory.read = f.MaxBytes
	if m.memory.wasOverdrawn {
		m.host.s.count("a read beyond the budget")
		m.c.check(m.unappliedBytes()+f.MaxBytes <= minApplyBytes, "I31 bounds",
			"m%d of %s reads %d bytes, although its host's memory is exhausted", m.Index, m.label, f.MaxBytes)
	}
	return f
}

// checkApplyBudget checks that a state machine gets no more than its minimum while the host's memory is exhausted. A
// single entry may be larger, and a read that was allowed earlier may arrive.
func (m *member) checkApplyBudget(entries []raft.Entry) {
	if !m.hasBudget() || len(entries) == 0 {
		return
	}
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	if m.memory.wasOverdrawn {
		m.host.s.count("a batch beyond the budget")
		room := max(minApplyBytes-m.unappliedBytes(), m.memory.read)
		m.c.check(bytes <= room || (len(entries) == 1 && room > 0), "I31 bounds",
			"m%d of %s passes on %d bytes, although its host's memory is exhausted", m.Index, m.label, bytes)
	}
	m.memory.read = 0
	m.memory.unapplied = append(m.memory.unapplied, appliedBatch{entries[len(entries)-1].Index, bytes})
}

// unwrittenBytes returns the size of the commands that the member has given to the disk, and does not know to be durable.
func (m *member) unwrittenBytes() (sum int) {
	for _, b := range m.memory.unwritten {
		sum += b.bytes
	}
	return sum
}

// checkUnwrittenBudget checks that the disk gets no more than a member's minimum and one command while the host's memory is
// exhausted. A leader that tries commands is exempt, because it has taken them before their trials.
func (m *member) checkUnwrittenBudget(w *logmanager.Write) {
	if !m.hasBudget() {
		return
	}
	bytes, last := 0, 0
	for i := range w.Entries {
		if e := &w.Entries[i]; e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession || e.Kind == raft.EntryRestore {
			bytes, last = bytes+e.FrameBytes(), e.FrameBytes()
		}
	}
	if bytes == 0 {
		return
	}
	m.memory.unwritten = append(m.memory.unwritten, unwrittenBatch{w.Seq, bytes})
	if m.memory.diskWasOverdrawn && !(m.c.Trials && m.Status.Role == core.Leader) {
		m.host.s.count("a write beyond the budget")
		m.c.check(m.unwrittenBytes()-last < minUnwrittenBytes, "I31 bounds",
			"m%d of %s has %d unwritten bytes, although its host's memory is exhausted", m.Index, m.label, m.unwrittenBytes())
	}
}
