package checkers

import "github.com/jraft-go/jraft/raft"

// stateMachineSafety checks invariant I8, State Machine Safety (§5.4.3): if a server has applied a log entry at a given
// index to its state machine, no other server will ever apply a different log entry for the same index.
//
// When a member's commit index reaches i, its log up to i must equal that of the leader that first committed i.
// [History.Applied] checks separately that members apply exactly the committed entries.
func (h *History) stateMachineSafety(m *Member, i raft.Index) {
	h.Check(i <= h.Commit(), "I8 state machine safety",
		"m%d has the commit index %d, which no leader has committed", m.Index, i)
	h.Check(m.Current.Last() >= i && m.Current.chain(i) == h.committed[i-1].chain,
		"I8 state machine safety",
		"m%d commits %d, and its entry there or before it differs from the committed one", m.Index, i)
}
