package raftlog

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file tells whether a leader would replace writes that a forced recovery has left out. A write is any entry but a
// configuration. The commit index plays no part, because a restart can lose it.

// lastWriteApartFrom returns the index of the last write, and the term of the recovery under which it was made, or 0 if it precedes
// all recoveries. The index is 0 if there is no write, or if the given recovery is known to have kept it.
func (l *Log) lastWriteApartFrom(recovery raft.Term) (last raft.Index, under raft.Term) {
	for last = l.Last().Index; last > 0; last-- {
		conf := l.ConfigurationAt(last)
		if conf.Recovery.Term == recovery {
			break
		}
		if conf.Index == last && last >= l.First() {
			continue
		}
		// The configurations that release 3 or earlier has stored name no recovery, so there the write's term must tell.
		if term, _ := l.TermAt(last); conf.Recovery.Term == 0 && term >= recovery {
			break
		}
		return last, conf.Recovery.Term
	}
	return 0, 0
}

// AppendEndangersWrites reports whether b, from a leader under the given recovery, would remove a write that may have been
// acknowledged before that recovery, or under another one.
func (l *Log) AppendEndangersWrites(recovery raft.Term, b *message.AppendEntries) bool {
	if l.Configuration().Recovery.Term == recovery {
		return false
	}
	last, under := l.lastWriteApartFrom(recovery)
	at := slices.IndexFunc(b.Entries, func(e raft.Entry) bool {
		term, known := l.TermAt(e.Index)
		return known && term != e.Term && e.Index <= last
	})
	if at < 0 || !l.Has(b.Prev) {
		return false
	}
	// If a later leader of the same history lacked the writes, they were never committed (§5.4.3).
	term, _ := l.TermAt(last)
	return !slices.ContainsFunc(b.Entries[at:], func(e raft.Entry) bool {
		if e.Kind != raft.EntryConfiguration || e.Term < term {
			return false
		}
		opening, err := raft.DecodeConfiguration(e.Index, e.Data)
		return err == nil && opening.Recovery.Term == under
	})
}

// SnapshotEndangersWrites is [Log.AppendEndangersWrites] for a snapshot. A snapshot names only its last recovery, so one of another
// recovery can't prove that it has the writes. Writes that precede all recoveries count only if they reach the index of the
// snapshot's recovery, or every member that has merely lagged would stay out.
func (l *Log) SnapshotEndangersWrites(recovery raft.Term, s *raft.SnapshotMeta) bool {
	apartFromLeader, _ := l.lastWriteApartFrom(recovery)
	last, under := l.lastWriteApartFrom(s.Configuration.Recovery.Term)
	mayLackWrite := last != 0 && (under != 0 || last >= s.Configuration.Recovery.Index)
	return apartFromLeader != 0 && mayLackWrite && s.Last.Index > l.Commit() && !l.Has(s.Last)
}
