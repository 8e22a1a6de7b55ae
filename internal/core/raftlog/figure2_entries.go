package raftlog

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file reads, appends, removes and stores the entries (§5.3).

// First returns the index of the first entry or, if the log is empty, of the next entry to be appended.
func (l *Log) First() raft.Index { return l.manager.First() }

// Last returns the ID of the last entry.
func (l *Log) Last() raft.LogID { return l.manager.Last() }

// TermAt returns the term of the entry at i, from [Log.Compacted] on. It returns false if i is outside the log.
func (l *Log) TermAt(i raft.Index) (raft.Term, bool) { return l.manager.TermAt(i) }

// Has reports whether the log has the entry with the given ID.
func (l *Log) Has(id raft.LogID) bool {
	term, ok := l.TermAt(id.Index)
	return ok && term == id.Term
}

// NewestWithin returns the newest entry with an index of at most i, and a term of at most term.
func (l *Log) NewestWithin(i raft.Index, term raft.Term) raft.LogID {
	return l.manager.NewestWithin(i, term)
}

// Entries returns the entries from lo to hi that fit into maxBytes, but at least one. It returns nil if entry lo is not
// in memory. The result must not be modified.
func (l *Log) Entries(lo, hi raft.Index, maxBytes int) []raft.Entry {
	return l.manager.Entries(lo, hi, maxBytes)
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

// Append adds entries after the last one. It fails at a configuration that can't be decoded.
func (l *Log) Append(entries ...raft.Entry) error {
	err := l.manager.Append(entries...)
	invariant.Check(l.Last().Term <= l.Term(), "no entry is of a later term than the member",
		uint64(l.Last().Term), uint64(l.Term()))
	return err
}

// Truncate removes the entry at i, which conflicts with an entry of the current leader, and all later entries. A conflict
// inside a gap removes the whole gap.
func (l *Log) Truncate(i raft.Index) {
	inGap := l.InGap(i)
	if inGap {
		i = l.Compacted() + 1
	}
	invariant.Check(i > l.Commit(), "no committed entry is ever removed", uint64(i), uint64(l.Commit()))
	invariant.Check(i > l.verified, "no entry of this term's leader is removed", uint64(i), uint64(l.verified))
	l.manager.Truncate(i)
	if inGap {
		l.rewindSeq = l.Seq()
	}
}

// Seq returns the sequence number of the disk write that covers all changes so far.
func (l *Log) Seq() uint64 { return l.manager.Seq() }

// TakeWrite fills w with the changes since the last call. It returns false if there are none.
func (l *Log) TakeWrite(w *logmanager.Write) bool { return l.manager.TakeWrite(w) }

// Written records that all writes up to number seq are durable.
func (l *Log) Written(seq uint64) { l.manager.Written(seq) }

// WrittenSeq returns the number up to which all writes are durable.
func (l *Log) WrittenSeq() uint64 { return l.manager.WrittenSeq() }

// Durable returns the index up to which the log is on disk.
func (l *Log) Durable() raft.Index { return l.manager.Durable() }

// Release evicts the oldest durable entries while the cache is over its size limit. The entries after keep are needed
// soon, so they are evicted only above twice the limit.
func (l *Log) Release(keep raft.Index) { l.manager.Release(keep) }
