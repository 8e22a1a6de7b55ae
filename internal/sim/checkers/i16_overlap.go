package checkers

import "github.com/jraft-go/jraft/raft"

// overlaps checks that a membership change never allows two disjoint quorums (§6, invariant I16). m has just won an
// election or committed an entry under configuration c. Every quorum of c must intersect every quorum of the newest
// configuration committed up to the given term.
func (h *History) overlaps(m *Member, c *raft.Configuration, term raft.Term, what string) {
	i := h.Commit()
	for i > 0 && h.committed[i-1].leaderTerm > term {
		i--
	}
	if i == 0 {
		return
	}
	known := h.committed[i-1].config
	if known == c || known.SameMembers(c) || h.replaced(i, c) {
		return
	}
	h.Check(Overlap(known, c), "I16 overlap",
		"m%d %s in term %d by %v, which has quorums disjoint from those of %v, committed at %d", m.Index,
		what, term, c, known, known.Index)
}
