package raftlog

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// This file raises the commit index. A follower learns it from the leader, and a leader counts replicas (§5.3, §5.4).

// Commit returns Figure 2's commitIndex.
func (l *Log) Commit() raft.Index { return l.box.Commit() }

// Verified returns the last index at which the log is known to match the current leader's.
func (l *Log) Verified() raft.Index { return l.verified }

// Verify records that the log matches the current leader's up to i.
func (l *Log) Verify(i raft.Index) {
	invariant.Check(i <= l.Last().Index, "every entry known to match the leader is in the log",
		uint64(i), uint64(l.Last().Index))
	l.verified = max(l.verified, i)
}

// CommitTo raises the commit index to i, which this member has learned from another one, or from its own disk.
func (l *Log) CommitTo(i raft.Index) {
	invariant.Check(i <= l.verified, "a follower commits only entries known to match the leader",
		uint64(i), uint64(l.verified))
	l.box.Learn(i)
}

// Lead is called when this member becomes the leader, before it appends the first entry of its term.
func (l *Log) Lead() { l.box.Lead(l.Last().Index + 1) }

// Retire is called when this member stops being the leader.
func (l *Log) Retire() { l.box.Retire() }

// OwnTermCommitted reports whether this member leads, and has committed an entry of its own term.
func (l *Log) OwnTermCommitted() bool { return l.box.OwnTermCommitted() }

// Count raises a leader's commit index to the highest index that a quorum has stored, if that entry is of the current
// term (§5.4.2). It reports whether the commit index rose. match returns the last index that a voter has stored.
func (l *Log) Count(match func(raft.PeerID) raft.Index) bool {
	if !l.box.Count(l.Configuration(), match) {
		return false
	}
	term, ok := l.TermAt(l.Commit())
	invariant.Check(ok && term == l.Term(), "only an entry of the current term is committed by counting (§5.4.2)",
		uint64(term), uint64(l.Term()), uint64(l.Commit()))
	return true
}
