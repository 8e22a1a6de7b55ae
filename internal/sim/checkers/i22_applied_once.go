package checkers

import "github.com/jraft-go/jraft/raft"

// Applied checks invariant I22 (§5.3): a state machine applies every index exactly once, in order. Each applied entry
// must be the entry that was committed at its index.
func (h *History) Applied(m *Member, before raft.Index, batch []raft.Entry) {
	next := before + 1
	for i := range batch {
		e := &batch[i]
		if marker, gap := h.gaps[e.ID()]; gap && marker == next-1 {
			next = e.Index // the last no-op of a gap stands for all
		}
		h.Check(e.Index == next, "I22 exactly-once apply", "m%d applies %d, the next entry is %d",
			m.Index, e.Index, next)
		h.Check(e.Index <= h.Commit(), "I22 exactly-once apply", "m%d applies %d, which is not committed",
			m.Index, e.Index)
		x := &h.committed[e.Index-1]
		h.Check(x.term == e.Term && x.kind == e.Kind && x.serial == Serial(e), "I22 exactly-once apply",
			"m%d applies %v, and another entry was committed there", m.Index, e.ID())
		next++
	}
}
