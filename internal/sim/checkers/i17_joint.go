package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// jointFirst checks that a leader changes the voters only by joint consensus (invariant I17, §6). The leader must go
// from C_old to C_old,new, and from there to exactly C_new.
func (h *History) jointFirst(s *step, before, next *raft.Configuration) {
	const name = "I17 joint rules"
	switch {
	// A requested skip may begin with a joint configuration that only adds a condition to each quorum, and later repeat it.
	case next.Joint() && equal(settled(next), settled(before)) && !before.Joint():
		h.Check(len(s.m.Current.skipRequests(next.Index)) > 0, name,
			"m%d appends the joint configuration %v, and no restore has asked it to skip", s.m.Index, next)
	case equal(next, before) && h.skips[s.out.Write.Reset] != 0:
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

// elected checks that a new leader has the votes of a quorum. In a joint configuration it needs majorities of both the
// old and the new voters (invariant I17). The checker counts the votes that voters really sent, rather than trusting
// the leader's tally.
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

// won reports whether a quorum of configuration c has voted for m in the given term.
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
