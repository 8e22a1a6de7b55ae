package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Returned checks what the user is told. After a success the change is committed, or the new leader
// has led. After an error of known outcome nothing was changed, and nothing will be.
func (h *History) Returned(c *Call, conf *raft.Configuration, to raft.PeerID, err error,
	unknown bool,
) {
	const name = "I19 answers tell the truth"
	switch {
	case err != nil:
		c.refused = !unknown
		h.nothingDone(c)
	case c.Transfer:
		var last raft.Term
		for _, m := range h.members {
			last = max(last, m.Status.Term)
		}
		h.Check((c.To == "" || c.To == to) && h.led(to, c.Term, last), name,
			"call %d: %q is reported as the new leader, wanted was %q, and it has not led since term %d",
			c.Number, to, c.To, c.Term)
	default:
		i := conf.Index
		h.Check(i > 0 && i <= h.Commit() && equal(h.committed[i-1].config, conf), name,
			"call %d: %v is reported as in force, and is not committed at %d", c.Number, conf, i)
		again, err := message.ApplyEdits(conf, c.Edits)
		h.Check(err == nil && again.SameMembers(conf), name,
			"call %d: %v is reported, the edits lead to %v (error: %v)", c.Number, conf, &again, err)
	}
}

// madeOnce is the part of I19 about repetition: a change that a user asked for once is made once,
// however often leaders were asked for it. Others may have undone it in between.
func (h *History) madeOnce(s *step, waiting []*Request, next *raft.Configuration) {
	a := appended{index: next.Index, chain: s.m.Current.chain(next.Index), sole: true}
	wanted := false
	for _, r := range waiting {
		wanted = wanted || r.call == nil || !slices.ContainsFunc(r.call.changes, h.isCommitted)
		a.sole = a.sole && r.call == waiting[0].call
	}
	// A leader that was paused may not know its successor yet. What it appends is never committed.
	deposed := h.Commit() > 0 && h.committed[h.Commit()-1].leaderTerm > s.after.Term
	h.Check(wanted || deposed || len(waiting) == 0, "I19 changes are made once",
		"m%d appends %v for a call that was already carried out", s.m.Index, next)
	for _, r := range waiting {
		if r.call != nil && !slices.Contains(r.call.changes, a) {
			r.call.changes = append(r.call.changes, a)
		}
	}
}

// Call is what a user asks of any member. That member asks the leader, whoever it is and as often
// as it takes. Each leader that accepts the call has a [Request] for it.
type Call struct {
	Number   uint64
	Edits    []message.Edit // of a change
	Transfer bool
	To       raft.PeerID // the target of a transfer; empty: the leader chooses
	Term     raft.Term   // the member's term when its user called

	changes []appended // the configurations that leaders have appended for it
	refused bool       // its user was told that it had no effect and will have none
}

// appended is a configuration in the log of a leader.
type appended struct {
	index raft.Index
	chain uint64
	sole  bool // no other call wanted it, too
}

// Call notes what a user asks of a member now.
func (h *History) Call(c *Call, now *core.Status) {
	h.calls = append(h.calls, c)
	c.Number, c.Term = uint64(len(h.calls)), now.Term
}

// Accepted notes that a leader begins a request for a call. It checks that the member which
// forwarded it is a voter here (I18).
func (h *History) Accepted(r *Request, c *Call, from raft.PeerID, now *core.Status) {
	h.Check(from == "" || now.Configuration.IsVoter(from), "I18 non-members",
		"m%d accepts a request of %s, which has no vote in %v", r.Member.Index, from, &now.Configuration)
	r.call = c
}

// isCommitted reports whether this very configuration entry was committed.
func (h *History) isCommitted(a appended) bool {
	return a.index <= h.Commit() && h.committed[a.index-1].chain == a.chain
}

// nothingDone checks that a call which was refused has no committed configuration of its own.
func (h *History) nothingDone(c *Call) {
	for _, a := range c.changes {
		h.Check(!c.refused || !a.sole || !h.isCommitted(a), "I19 answers tell the truth",
			"call %d is reported as having no effect, and its configuration at %d is committed", c.Number,
			a.index)
	}
}

// CallOf returns the call with the given number.
func (h *History) CallOf(number uint64) *Call { return h.calls[number-1] }
