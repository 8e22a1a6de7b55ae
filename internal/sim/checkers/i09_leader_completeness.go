package checkers

import "github.com/jraft-go/jraft/raft"

// leaderCompleteness checks invariant I9, Leader Completeness (§5.4.3): a newly elected leader has every entry that was
// committed in an earlier term.
//
// The leader may lack entries that were committed in later terms. That happens if a delayed vote elects it after the
// group has moved on, and is harmless because such a leader can't commit anything.
func (h *History) leaderCompleteness(s *step) {
	if !s.becomesLeader() {
		return
	}
	i := h.Commit()
	for i > 0 && h.committed[i-1].leaderTerm >= s.after.Term {
		i--
	}
	if i > 0 {
		h.Check(h.leaders[s.after.Term].chain(i) == h.committed[i-1].chain, "I9 leader completeness",
			"m%d is elected in term %d and lacks the committed entry %v", s.m.Index, s.after.Term,
			raft.LogID{Term: h.committed[i-1].term, Index: i})
	}
}
