package member

import (
	"bytes"
	"math"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps the members of a Host within two budgets of memory: one for the entries that are cached or wait for a state
// machine, and one for those that wait for the disk.
//
// A cached entry can be evicted afterwards, but an entry that the state machine or the disk has been given can't be taken back.
// So the budgets limit those entries before each iteration of the event loop, and are charged for them even if they overflow.
//
// Invariant: while a budget is overdrawn, no member's unapplied entries grow beyond MinApplyBytes and one entry, and no member's
// unwritten entries grow beyond MinUnwrittenBytes and one entry.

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
	// Unwritten is the budget for the entries that wait for the disk.
	Unwritten Budget
	// MinUnwrittenBytes is how much may wait for the disk however short that budget is, so that no group starves.
	MinUnwrittenBytes int
	// Unit is the granularity of charges. Rounding down avoids an update of the shared budget for every small change.
	Unit int
}

// memoryShare is a member's part of the budgets.
type memoryShare struct {
	SharedMemory
	maxApplyBytes int
	// charged and chargedUnwritten are the member's parts of the two budgets.
	charged, chargedUnwritten int64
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

// unwrittenAllowance returns how many bytes may wait for the disk. The member must leave as much free as it holds, so the shares of
// busy members become equal as their writes finish.
func (s *memoryShare) unwrittenAllowance() int {
	free := s.Unwritten.Free()
	if free < 0 {
		return 0
	}
	return int(min((free+s.chargedUnwritten)/2, math.MaxInt32))
}

func (s *memoryShare) setUnwrittenCharge(bytes int64) {
	if bytes != s.chargedUnwritten {
		s.Unwritten.Charge(bytes - s.chargedUnwritten)
		s.chargedUnwritten = bytes
	}
}

// LimitMemory decides how much the next iteration of the event loop may pass to the state machine and to the disk. A member with
// Options.Memory calls it before [Member.Feed], with the messages that it is about to feed.
func (m *Member[C]) LimitMemory(received []raft.Message) {
	s := &m.share
	limit := int(min(s.allowance(), int64(s.maxApplyBytes)))
	m.core.SetMaxApplyBytes(max(limit, s.MinApplyBytes))
	unwritten := s.unwrittenAllowance()
	m.core.LimitUnwritten(int32(max(unwritten, s.MinUnwrittenBytes)), int32(s.MinUnwrittenBytes))
	if min(limit, unwritten) < s.maxApplyBytes {
		detachEntries(received)
	}
}

// detachEntries replaces the entries in messages by copies. A received entry keeps its whole message in memory, even
// after the other entries have been evicted or dropped. The original is not changed, because a transport may share it with the sender.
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

// NoReader is the argument of [Member.ChargeMemory] while no reader of the log needs cached entries.
const NoReader = raft.Index(math.MaxUint64)

// ChargeMemory evicts unneeded entries from the log's cache, and charges the budgets for the rest. Readers of the log need the
// entries from the index read on. If the entries don't fit, it also evicts those that can be read from the disk again. A member
// with Options.Memory calls it after each iteration of the event loop.
func (m *Member[C]) ChargeMemory(read raft.Index) {
	s := &m.share
	cached, applying := m.core.EvictUnneeded(read)
	held := s.round(cached + applying)
	if held > 0 && held > s.allowance() {
		// The entries that remain cached are charged as unwritten, or fit into the minimum of those.
		m.core.EvictDurable(s.MinUnwrittenBytes)
		held = s.round(applying)
	}
	s.setCharge(held)
	s.setUnwrittenCharge(s.round(m.core.UnwrittenMemory()))
}

// ReleaseMemory returns the shares of a member that has ended to the budgets.
func (m *Member[C]) ReleaseMemory() {
	m.share.setCharge(0)
	m.share.setUnwrittenCharge(0)
}
