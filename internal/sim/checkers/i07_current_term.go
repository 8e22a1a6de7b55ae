package checkers

import "github.com/jraft-go/jraft/raft"

// currentTermOnly is I7 (§5.4.2, Figure 8): only log entries from the leader's current term are
// committed by counting replicas.
//
// Entries of earlier terms may be committed only together with a later one. So wherever a leader
// moves its commit index, the entry there must be of its own term.
func (h *History) currentTermOnly(m *Member, i raft.Index, term raft.Term) {
	h.Check(i <= m.Current.Last() && m.Current.log[i-1].term == term, "I7 commit in the current term",
		"m%d is in term %d and commits up to %d, an entry of another term", m.Index, term, i)
}
