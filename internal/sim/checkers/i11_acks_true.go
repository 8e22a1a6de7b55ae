package checkers

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// acksTrue checks invariant I11 (§5.3, §7): a member that acknowledges an index to a leader has exactly the leader's
// entries up to that index on its disk. Leaders rely on that to commit.
//
// The checker compares the member's disk with the leader's log when the acknowledgement is sent. The Received index of
// a heartbeat reply is a weaker claim: the member must have those entries, but they need not be durable yet.
func (h *History) acksTrue(m *Member, msg *raft.Message) {
	l := h.leaders[msg.Term]
	switch b := msg.Body.(type) {
	case *message.AppendEntriesReply:
		if !b.Reject && b.Match > 0 {
			h.ackTrue(m, l, b.Match, msg.Term)
		}
	case *message.InstallSnapshotReply:
		if b.Done {
			h.Check(b.Match >= b.Last.Index, "I11 acks tell the truth",
				"m%d acknowledges the snapshot at %v with a match index of %d", m.Index, b.Last, b.Match)
			h.ackTrue(m, l, b.Match, msg.Term)
		}
	case *message.HeartbeatReply:
		// Skip the check if the member has moved to a later term, because a new leader may have overwritten the
		// entries.
		if b.Received > 0 && msg.Term == m.Current.Hard.Term {
			given := b.Received <= m.Current.Last()
			h.Check(l != nil && given && m.Current.chain(b.Received) == l.chain(b.Received),
				"I11 acks tell the truth",
				"m%d reports that it received entries up to %d in term %d, and it has not", m.Index, b.Received,
				msg.Term)
		}
		if b.Match > 0 && msg.Term == m.Current.Hard.Term {
			h.ackTrue(m, l, b.Match, msg.Term)
		}
	}
}

// ackTrue checks that member m has on disk all entries that it acknowledges to leader l.
//
// The term must be on disk too, or after a crash an older leader could truncate those entries. And m must have voted in
// the term, so that it can't help to elect a second leader.
func (h *History) ackTrue(m *Member, l *leadership, match raft.Index, term raft.Term) {
	h.Check(l != nil && h.durableChain(m, match) == l.chain(match) && l.chain(match) != 0,
		"I11 acks tell the truth",
		"m%d acknowledges %d in term %d, and its disk does not hold the leader's entries up to there",
		m.Index, match, term)
	h.Check(m.Durable.Hard.Term >= term, "I11 acks tell the truth",
		"m%d acknowledges %d in term %d, and a crash would take it back to term %d", m.Index, match, term,
		m.Durable.Hard.Term)
	h.Check(m.Current.Hard.Vote != "" || m.Current.Hard.Term > term, "I2 a follower has voted",
		"m%d acknowledges %d in term %d, and could still vote for another leader", m.Index, match, term)
}
