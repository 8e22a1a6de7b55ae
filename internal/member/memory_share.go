package member

import (
	"bytes"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps the members of a Host within one budget of memory for committed entries.
//
// A cached entry can be evicted afterwards, but an entry that the state machine has been given can't be taken back. So
// the budget limits those entries before each iteration of the event loop, and is charged for them even if it overflows.
//
// Invariant: while the budget is overdrawn, no member's unapplied entries grow beyond MinApplyBytes and one entry.

// Budget counts the bytes that several members hold.
type Budget interface {
	// Free returns the bytes that are left. It is negative if the budget is overdrawn.
	Free() int64
	// Charge adds bytes to those in use, even if they don't fit. A negative number returns bytes.
	Charge(bytes int64)
}

// SharedMemory configures a member that shares its memory with others.
type SharedMemory struct {
	Budget Budget
	// MinApplyBytes is how much may wait for the state machine however short the budget is, so that stuck state machines
	// hold up no other group.
	MinApplyBytes int
	// Unit is the granularity of charges. Rounding down avoids an update of the shared budget for every small change.
	Unit int
}

// memoryShare is a member's part of the budget.
type memoryShare struct {
	SharedMemory
	maxApplyBytes int
	charged       int64
}

// allowance returns how many bytes the member may hold. It may keep what it has, and grow to the size of the free part,
// so that no member takes more than about half of the budget.
func (s *memoryShare) allowance() int64 {
	free := s.Budget.Free()
	if free < 0 {
		return 0
	}
	return max(s.charged, free)
}

func (s *memoryShare) round(bytes int) int64 { return int64(bytes - bytes%s.Unit) }

func (s *memoryShare) setCharge(bytes int64) {
	if bytes != s.charged {
		s.Budget.Charge(bytes - s.charged)
		s.charged = bytes
	}
}

// LimitMemory decides how much the next iteration of the event loop may pass to the state machine. A member with
// Options.Memory calls it before [Member.Feed], with the messages that it is about to feed.
func (m *Member[C]) LimitMemory(received []raft.Message) {
	s := &m.share
	limit := int(min(s.allowance(), int64(s.maxApplyBytes)))
	m.core.SetMaxApplyBytes(max(limit, s.MinApplyBytes))
	if limit < s.maxApplyBytes {
		detachEntries(received)
	}
}

// detachEntries replaces the entries in messages by copies. A received entry keeps its whole message in memory, even
// after the other entries have been evicted. The original is not changed, because a transport may share it with the sender.
func detachEntries(messages []raft.Message) {
	for i := range messages {
		original, ok := messages[i].Body.(*message.AppendEntries)
		if !ok || len(original.Entries) == 0 {
			continue
		}
		detached := *original
		detached.Entries = slices.Clone(original.Entries)
		for j := range detached.Entries {
			detached.Entries[j].Data = bytes.Clone(detached.Entries[j].Data)
		}
		messages[i].Body = &detached
	}
}

// ChargeMemory evicts unneeded entries from the log's cache, and charges the budget for the rest. If that does not fit,
// it also evicts the entries that can be read from the disk again. A member with Options.Memory calls it after each
// iteration of the event loop.
func (m *Member[C]) ChargeMemory() {
	s := &m.share
	cached, applying := m.core.EvictUnneeded()
	held := s.round(cached + applying)
	if held > 0 && held > s.allowance() {
		m.core.EvictCommitted()
		// The entries that remain cached are not committed and durable yet, and have limits of their own.
		held = s.round(applying)
	}
	s.setCharge(held)
}

// ReleaseMemory returns the share of a member that has ended to the budget.
func (m *Member[C]) ReleaseMemory() { m.share.setCharge(0) }
