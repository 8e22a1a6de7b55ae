package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Answered checks that the Raft core answers a proposal or read only once (invariant I21, §8). The answer must come
// from the member that received the operation, with no restart in between.
func (h *History) Answered(m *Member, o *Op) {
	h.Check(o.Member == m && o.Life == m.Life && o.Fate == Open, "I21 one outcome",
		"m%d answers operation %d a second time, or in the name of another member", m.Index, o.Serial)
}

// Placed checks that the core answers a proposal with either a log index or an error. If the proposal set ExpectTerm,
// its entry must have that term.
func (h *History) Placed(o *Op, p *core.Placed) {
	h.Check((p.Err == nil) == (p.At.Index > 0) && (p.Err != nil || !p.Unknown), "I21 one outcome",
		"proposal %d is answered with the index %v and the error %v", o.Serial, p.At, p.Err)
	h.Check(o.Write && (p.Err != nil || o.ExpectTerm == 0 || p.At.Term == o.ExpectTerm),
		"I21 one outcome", "proposal %d expects term %d and is appended as %v", o.Serial, o.ExpectTerm,
		p.At)
}

// Settled records the final outcome of o. It checks that a write reported as NotAppended has not been committed
// (invariant I21).
func (h *History) Settled(o *Op) {
	h.Check(!o.Write || o.Fate != NotAppended || o.Logged == 0, "I21 one outcome",
		"write %d is reported as not appended, and is committed at %d", o.Serial, o.Logged)
	h.Outcomes[o.Fate]++
}

// loggedOnce records that a command was committed at index i. It fails the run if the command was committed before, or
// if its client got the outcome NotAppended (invariant I21).
func (h *History) loggedOnce(serial uint64, i raft.Index) {
	o := h.ops[serial-1]
	h.Check(o.Logged == 0, "I21 one outcome", "write %d is committed at %d and again at %d", serial,
		o.Logged, i)
	h.Check(o.Fate != NotAppended, "I21 one outcome",
		"write %d was reported as not appended, and is committed at %d", serial, i)
	h.loggedInOrder(o, i)
	o.Logged = i
}
