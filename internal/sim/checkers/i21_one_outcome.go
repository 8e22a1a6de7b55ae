package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Answered is the first part of I21 (§8): the core answers each proposal and each read exactly once, before the
// member restarts.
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

// Settled is the second part of I21: a command that is reported as not appended is not committed.
func (h *History) Settled(o *Op) {
	h.Check(!o.Write || o.Fate != NotAppended || o.Logged == 0, "I21 one outcome",
		"write %d is reported as not appended, and is committed at %d", o.Serial, o.Logged)
	h.Outcomes[o.Fate]++
}

// loggedOnce is the third part of I21: a command is committed at most once, and never after it was reported as not
// appended.
func (h *History) loggedOnce(serial uint64, i raft.Index) {
	o := h.ops[serial-1]
	h.Check(o.Logged == 0, "I21 one outcome", "write %d is committed at %d and again at %d", serial,
		o.Logged, i)
	h.Check(o.Fate != NotAppended, "I21 one outcome",
		"write %d was reported as not appended, and is committed at %d", serial, i)
	h.loggedInOrder(o, i)
	o.Logged = i
}
