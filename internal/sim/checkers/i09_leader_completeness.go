package checkers

import "github.com/jraft-go/jraft/raft"

// leaderCompleteness is I9, Leader Completeness (§5.4.3): if a log entry is committed in a given
// term, then that entry will be present in the logs of the leaders for all higher-numbered terms.
//
// Each committed entry is recorded with the term of the leader that committed it. When a member
// becomes leader, its log is compared with the last entry that was committed in an earlier term.
// Entries committed in later terms may be missing: a late vote can still elect a leader of an old
// term, which can then commit nothing.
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
