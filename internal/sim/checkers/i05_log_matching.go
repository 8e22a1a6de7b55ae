package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// logMatching checks invariant I5, Log Matching (§5.3): if two logs contain an entry with the same index and term, then
// the logs are identical up to that entry. It compares hashes of the logs. Only a leader may create a new entry.
//
// The checkers rebuild each member's log from its disk writes. So logMatching also checks that those writes agree with
// the term, vote and last index that the member reports.
func (h *History) logMatching(s *step) {
	for i := range s.out.Write.Entries {
		e := &s.out.Write.Entries[i]
		id := e.ID()
		chain := s.m.Current.chain(id.Index)
		if known, ok := h.chains[id]; ok {
			h.Check(known == chain, "I5 log matching",
				"m%d: its entry %v, or one before it, differs from that of other members", s.m.Index, id)
		} else {
			h.Check(s.after.Role == core.Leader || s.before.Role == core.Leader || h.resets(s.m, e) ||
				h.won(s.m, e.Term, s.m.Current.inForce(id.Index-1)), "I5 log matching",
				"m%d appends entry %v, which no leader has created", s.m.Index, id)
			h.chains[id] = chain
		}
	}
	hard := s.m.Current.Hard
	h.Check(s.m.Current.Last() == s.after.Last.Index && hard == raft.HardState{Term: s.after.Term,
		Vote: s.after.Vote, Incarnation: s.after.Incarnation, Lease: hard.Lease}, "I5 log matching",
		"m%d reports %v as its last entry and %v, its writes say %d and %v", s.m.Index, s.after.Last,
		s.after.Situation, s.m.Current.Last(), s.m.Current.Hard)
}
