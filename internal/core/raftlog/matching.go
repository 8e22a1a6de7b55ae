package raftlog

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file compares the log with that of a leader (§5.3, §5.4).

// Verified returns the last index at which the log is known to match the current leader's.
func (l *Log) Verified() raft.Index { return l.verified }

// Verify records that the log matches the current leader's up to i.
func (l *Log) Verify(i raft.Index) { l.verified = max(l.verified, i) }

// Discard removes the uncommitted entries from i on, although no entry of a leader conflicts with them.
func (l *Log) Discard(i raft.Index) {
	l.verified = l.Commit()
	l.Truncate(i)
}

// WellFormed reports whether a leader of the current term could have sent b. The indexes must have no gaps, and the
// terms must never decrease or exceed the current term.
func (l *Log) WellFormed(b *message.AppendEntries) bool {
	prev := b.Prev
	if prev.Index == 0 && prev.Term != 0 {
		return false
	}
	if l.SplitsGap(prev) {
		return false
	}
	for i := range b.Entries {
		e := &b.Entries[i]
		if e.Index != prev.Index+1 || e.Term < prev.Term || e.Term > l.Term() {
			return false
		}
		prev = e.ID()
		if l.SplitsGap(prev) {
			return false
		}
	}
	return prev.Term <= l.Term()
}

// ContradictsCommitted reports whether this member has committed another entry at id's index. A term of 0 is unknown.
func (l *Log) ContradictsCommitted(id raft.LogID) bool {
	if id.Term == 0 || id.Index > l.Commit() {
		return false
	}
	if term, ok := l.TermAt(id.Index); ok {
		return term != id.Term
	}
	// The entry is compacted, but terms never decrease along a log.
	return id.Term > l.LastCompacted().Term
}

// ContradictsReadIndex reports whether the leader's read index i conflicts with this member's committed log. The entry
// at a read index is always from the current term. An earlier term there means that this member has diverged, by
// missing a forced recovery of the group.
func (l *Log) ContradictsReadIndex(i raft.Index) bool {
	return i <= l.Commit() && l.Last().Term < l.Term()
}
