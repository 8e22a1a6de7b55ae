package raftlog

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file tells whether a leader of another forced recovery would replace the writes of a recovered group. A write is any
// entry but a configuration. The commit index plays no part, because a restart can lose it.

// lastWriteApartFrom returns the index of the last write, and the term of the recovery under which it was made. That term is 0
// if the write precedes all recoveries, or if the given recovery is known to have kept the write.
func (l *Log) lastWriteApartFrom(recovery raft.Term) (last raft.Index, under raft.Term) {
	for last = l.Last().Index; ; last-- {
		conf := l.ConfigurationAt(last)
		if conf.Recovery.Term == 0 || conf.Recovery.Term == recovery {
			return 0, 0
		}
		if conf.Index != last || last < l.First() {
			return last, conf.Recovery.Term
		}
	}
}

// AppendEndangersWrites reports whether b, from a leader under the given recovery, would remove a write that a group under
// another recovery may have acknowledged.
func (l *Log) AppendEndangersWrites(recovery raft.Term, b *message.AppendEntries) bool {
	if own := l.Configuration().Recovery.Term; own == 0 || own == recovery {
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
	// If a later leader of that group has replaced the writes, they were never committed (§5.4.3).
	e := &b.Entries[at]
	if term, _ := l.TermAt(last); e.Kind != raft.EntryConfiguration || e.Term < term {
		return true
	}
	opening, err := raft.DecodeConfiguration(e.Index, e.Data)
	return err != nil || opening.Recovery.Term != under
}

// SnapshotEndangersWrites is [Log.AppendEndangersWrites] for a snapshot. A snapshot names only its last recovery, so one of another
// recovery can't prove that it has the writes.
func (l *Log) SnapshotEndangersWrites(recovery raft.Term, s *raft.SnapshotMeta) bool {
	_, underOtherThanLeader := l.lastWriteApartFrom(recovery)
	_, underOtherThanSnapshot := l.lastWriteApartFrom(s.Configuration.Recovery.Term)
	return underOtherThanLeader != 0 && underOtherThanSnapshot != 0 && s.Last.Index > l.Commit() && !l.Has(s.Last)
}
