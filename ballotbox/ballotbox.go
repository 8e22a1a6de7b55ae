package ballotbox

import "github.com/jraft-go/jraft/raft"

// BallotBox holds the commit index (§5.3). A leader computes it from the voters' match indexes; a follower learns it from the
// leader.
type BallotBox struct {
	commit    raft.Index
	termStart raft.Index // the first index of the leader's term, or 0 if this member is not the leader
}

// Commit returns the commit index: every entry up to it is in the log of every future leader.
func (b *BallotBox) Commit() raft.Index { return b.commit }

// Lead is called when this member becomes the leader, with the index of the first entry of its term. From then on,
// [BallotBox.Count] can advance the commit index.
func (b *BallotBox) Lead(first raft.Index) { b.termStart = first }

// Retire is called when this member stops being the leader. [BallotBox.Count] then no longer advances the commit index.
func (b *BallotBox) Retire() { b.termStart = 0 }

// OwnTermCommitted reports whether the leader has committed an entry of its own term. Only then
// does its commit index cover everything that was ever acknowledged (§8, thesis §6.4).
func (b *BallotBox) OwnTermCommitted() bool { return b.termStart != 0 && b.commit >= b.termStart }

// Count advances the commit index to the highest index that a quorum has stored, and reports whether it changed. That
// index must belong to the leader's own term: entries of earlier terms are committed only indirectly (§5.4.2, Figure
// 8).
func (b *BallotBox) Count(c *raft.Configuration, match func(raft.PeerID) raft.Index) bool {
	if b.termStart == 0 {
		return false
	}
	held := Reached(c, match)
	if held < b.termStart || held <= b.commit {
		return false
	}
	b.commit = held
	return true
}

// Learn raises the commit index to i, and reports whether it rose. The caller guarantees that the log matches the
// leader's up to i.
func (b *BallotBox) Learn(i raft.Index) bool {
	if i <= b.commit {
		return false
	}
	b.commit = i
	return true
}
