package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// jointFirst is the first part of I17, joint consensus (§6): the cluster first switches to a
// transitional configuration, which combines both the old and new configurations.
//
// Each configuration that a leader appends is compared with the one before it. The voters may
// change only by a joint configuration, which must list exactly the old voters. A joint
// configuration may only be followed by the one that it leads to.
func (h *History) jointFirst(s *step, before, next *raft.Configuration) {
	const name = "I17 joint rules"
	switch {
	case before.Joint():
		h.Check(!next.Joint() && equal(next, settled(before)), name,
			"m%d: the joint configuration %v is followed by %v", s.m.Index, before, next)
	case next.Joint():
		h.Check(slices.Equal(next.Outgoing, before.Voters), name,
			"m%d: %v is followed by the joint configuration %v", s.m.Index, before, next)
	default:
		h.Check(message.SameVoters(before, next), name,
			"m%d: the voters change from %v to %v without a joint configuration", s.m.Index, before, next)
	}
}

// elected is the second part of I17: elections require separate majorities from both the old and the new
// configuration.
//
// The checker counts the votes that were announced, not those that the new leader says it has got.
// Learners have no vote.
func (h *History) elected(s *step) {
	if !s.becomesLeader() {
		return
	}
	term, first := s.after.Term, h.leaders[s.after.Term].first
	h.Check(first > 0, "I17 joint rules", "m%d is elected in term %d and appends nothing", s.m.Index,
		term)
	c := s.m.Current.inForce(first - 1)
	h.Check(h.won(s.m, term, c), "I17 joint rules",
		"m%d is elected in term %d without a quorum of %v", s.m.Index, term, c)
	h.overlaps(s.m, c, term, "is elected")
}

// won reports whether a quorum of c has announced its votes for a member.
func (h *History) won(m *Member, term raft.Term, c *raft.Configuration) bool {
	return Quorum(c, func(id raft.PeerID) bool {
		return h.counts(c, id, func(v *Member) bool { return v.ballot.announced[term] == m.ID || v == m })
	})
}

func (h *History) member(id raft.PeerID) *Member {
	for _, m := range h.members {
		if m.ID == id {
			return m
		}
	}
	return nil
}
