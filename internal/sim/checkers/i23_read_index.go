package checkers

import "github.com/jraft-go/jraft/raft"

// Served checks the read index i that a read was given (invariant I23, §8, thesis §6.4). The index must cover every
// entry that was committed when the read began, even entries that no client has seen yet.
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
