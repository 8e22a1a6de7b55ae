package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Returned checks that a membership change or leadership transfer reported its result truthfully. A successful call
// must have taken effect. A failed call must never take effect, unless its outcome was reported as unknown.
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

// madeOnce checks that a user's membership change takes effect only once, even if it is retried at several leaders
// (invariant I19). Applying it again could undo a change that another user made in between.
func (h *History) madeOnce(s *step, waiting []*Request, next *raft.Configuration) {
	a := appended{index: next.Index, chain: s.m.Current.chain(next.Index), sole: true}
	wanted := false
	for _, r := range waiting {
		wanted = wanted || r.call == nil || !slices.ContainsFunc(r.call.changes, h.isCommitted)
		a.sole = a.sole && r.call == waiting[0].call
	}
	// A stale leader may append a duplicate membership change, because it can't commit it.
	deposed := h.Commit() > 0 && h.committed[h.Commit()-1].leaderTerm > s.after.Term
	h.Check(wanted || deposed || len(waiting) == 0, "I19 changes are made once",
		"m%d appends %v for a call that was already carried out", s.m.Index, next)
	for _, r := range waiting {
		if r.call != nil && !slices.Contains(r.call.changes, a) {
			r.call.changes = append(r.call.changes, a)
		}
	}
}

// Call is a user's membership change or leadership transfer. It may be retried at several leaders, and has one
// [Request] for each leader that accepts it.
type Call struct {
	Number   uint64
	Edits    []message.Edit
	Transfer bool
	// To is the target of a transfer. If it is empty, the leader chooses.
	To raft.PeerID
	// Term is the member's term when the user called.
	Term raft.Term

	// changes lists the configuration entries that leaders have appended to carry out this user request.
	changes []appended
	// refused is set if the user was told that the call had no effect, and will have none.
	refused bool
}

// appended identifies a configuration entry that a leader has appended.
type appended struct {
	index raft.Index
	chain uint64
	// sole is true if the entry serves a single call. Identical membership changes can share an entry.
	sole bool
}

// Call records that a user has asked a member for a membership change or leadership transfer, and assigns c.Number.
func (h *History) Call(c *Call, now *core.Status) {
	h.calls = append(h.calls, c)
	c.Number, c.Term = uint64(len(h.calls)), now.Term
}

// Accepted records that a leader has accepted the admin call c as request r. It checks that a forwarded call came from
// a voter (invariant I18).
func (h *History) Accepted(r *Request, c *Call, from raft.PeerID, now *core.Status) {
	h.Check(from == "" || now.Configuration.IsVoter(from), "I18 non-members",
		"m%d accepts a request of %s, which has no vote in %v", r.Member.Index, from, &now.Configuration)
	r.call = c
}

// isCommitted reports whether this very configuration entry was committed.
func (h *History) isCommitted(a appended) bool {
	return a.index <= h.Commit() && h.committed[a.index-1].chain == a.chain
}

// nothingDone checks that a rejected membership change was not committed, unless another caller requested the same
// change.
func (h *History) nothingDone(c *Call) {
	for _, a := range c.changes {
		h.Check(!c.refused || !a.sole || !h.isCommitted(a), "I19 answers tell the truth",
			"call %d is reported as having no effect, and its configuration at %d is committed", c.Number,
			a.index)
	}
}

// CallOf returns the call with the given number.
func (h *History) CallOf(number uint64) *Call { return h.calls[number-1] }
