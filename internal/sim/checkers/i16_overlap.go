package checkers

import "github.com/jraft-go/jraft/raft"

// overlaps is I16 (§6): there must be no point during the transition where it is possible for two
// leaders to be elected for the same term. So any two quorums that may decide share a member.
//
// Whenever a quorum elects a leader or commits an entry, its configuration is compared with the newest configuration
// committed up to that term. The quorums of the two configurations must all overlap, so that no decision misses an
// earlier decision.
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
