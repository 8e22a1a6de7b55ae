package checkers

import "github.com/jraft-go/jraft/raft"

// Served is I23 (§8, thesis §6.4): a read-only query is served only when the state machine has
// advanced at least as far as the commit index when the query began.
//
// The checker demands more than clients can notice: the read index must cover everything that any
// leader had committed when the read began, acknowledged or not.
func (h *History) Served(o *Op, i raft.Index) {
	name := "I23 read index"
	if o.Stale {
		name = staleness
	}
	h.Check(!o.Write && i >= o.Committed, name,
		"read %d at m%d is served at %d, %d was committed before", o.Serial, o.Member.Index, i,
		o.Committed)
	h.Check(i <= h.Commit(), "I23 read index",
		"read %d at m%d is served at %d, which is not committed", o.Serial, o.Member.Index, i)
}
