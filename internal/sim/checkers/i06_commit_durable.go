package checkers

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// commitDurable checks invariant I6 (§5.3): when a member first commits index i, a quorum must have its log up to i on their
// simulated disks. The quorum need not include the leader (thesis §10.2.1).
//
// Right after a configuration change, a quorum of the old voters suffices. A quorum of the new voters suffices only
// once the old configuration's entry is committed, or stored by a quorum of the old voters.
func (h *History) commitDurable(s *step, i raft.Index, term raft.Term) {
	onQuorum := func(c *raft.Configuration, i raft.Index) bool {
		chain := s.m.Current.chain(i)
		return Quorum(c, func(id raft.PeerID) bool {
			return h.counts(c, id, func(n *Member) bool { return h.durableChain(n, i) == chain })
		})
	}
	if onQuorum(s.config, i) {
		h.overlaps(s.m, s.config, term, "commits")
		return
	}
	now := s.m.Configuration()
	h.Check(now != s.config && s.config.Index <= i && onQuorum(now, i) &&
		(s.config.Index <= h.Commit() || onQuorum(s.config, s.config.Index)),
		"I6 commit is durable on a quorum",
		"m%d commits %d, which is on the disks of a quorum neither of %v nor of %v", s.m.Index, i,
		s.config, now)
}

// noteOffer records a leader's offer to commit.
func (h *History) noteOffer(msg *raft.Message) {
	b, ok := msg.Body.(*message.Heartbeat)
	if !ok || b.Offer.Index == 0 {
		return
	}
	l := h.leaders[msg.Term]
	if l.offers == nil {
		l.offers = map[raft.PeerID]raft.Index{}
	}
	l.offers[msg.To] = max(l.offers[msg.To], b.Offer.Index)
}

// offered reports whether the leader of a term has offered m to commit entry i. Only then may a follower be the first to
// commit the entry, and I6 and I7 hold for the follower as for a leader.
func (h *History) offered(m *Member, term raft.Term, i raft.Index) bool {
	l := h.leaders[term]
	return l != nil && i <= l.offers[m.ID]
}

// durableChain returns the hash of the member's durable log up to index i, or 0 if that log is shorter. Entries that a
// durable snapshot covers count as part of the log, because a restart resets the log to the snapshot.
func (h *History) durableChain(m *Member, i raft.Index) uint64 {
	if i > 0 && i <= m.newestSnapshot {
		return h.committed[i-1].chain
	}
	return m.Durable.chain(i)
}
