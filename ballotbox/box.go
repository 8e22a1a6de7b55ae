package ballotbox

import "github.com/jraft-go/jraft/raft"

// Box holds the commit index (§5.3). A leader raises it by counting; a follower learns it from the
// leader.
type Box struct {
	commit    raft.Index
	termStart raft.Index // the first index of the leader's term, or 0 if this member is not the leader
}

// Commit returns the commit index: every entry up to it is in the log of every future leader.
func (b *Box) Commit() raft.Index { return b.commit }

// Lead enables Count, for a leader whose term starts at index first.
func (b *Box) Lead(first raft.Index) { b.termStart = first }

// Retire disables Count, when this member stops being the leader.
func (b *Box) Retire() { b.termStart = 0 }

// OwnTermCommitted reports whether the leader has committed an entry of its own term. Only then
// does its commit index cover everything that was ever acknowledged (§8, thesis §6.4).
func (b *Box) OwnTermCommitted() bool { return b.termStart != 0 && b.commit >= b.termStart }

// Count raises the commit index to what a quorum has on disk, and reports whether it rose. Entries
// of earlier terms are not committed by counting (§5.4.2, Figure 8). They are committed together
// with the first entry of the leader's own term.
func (b *Box) Count(c *raft.Configuration, match func(raft.PeerID) raft.Index) bool {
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
func (b *Box) Learn(i raft.Index) bool {
	if i <= b.commit {
		return false
	}
	b.commit = i
	return true
}
