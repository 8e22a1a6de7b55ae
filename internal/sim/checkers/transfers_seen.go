package checkers

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// After a leadership transfer, a member waits for its old leader to answer the commands that it has sent there. This file tells
// I12 and I21 when a member may be doing so.

// lateAnswerTimeouts limits that wait, in election timeouts. The member waits for two, and its clock may be slow.
const lateAnswerTimeouts = 4

// succession is a member's latest change of leader in a term with a transfer.
type succession struct {
	at time.Duration
	// suspended is the value of Member.Suspended at that time.
	suspended time.Duration
	// open is set up to and including the member's first step after the wait, which is late if the member was paused.
	open bool
	// overdue is set from that step on.
	overdue bool
}

// noteTransfer records the term that a message tries to end by a transfer.
func (h *History) noteTransfer(msg *raft.Message) {
	term := msg.Term
	switch b := msg.Body.(type) {
	case *message.TimeoutNow:
	case *message.RequestVote:
		if !b.Transfer {
			return
		}
		term--
	default:
		return
	}
	if !h.sawTransfer(term, term) {
		h.transferTerms = append(h.transferTerms, term)
	}
}

// sawTransfer reports whether there was a transfer in one of the terms from first to last.
func (h *History) sawTransfer(first, last raft.Term) bool {
	return slices.ContainsFunc(h.transferTerms, func(t raft.Term) bool { return first <= t && t <= last })
}

// followSuccession begins or ends the member's wait for its old leader.
func (h *History) followSuccession(s *step) {
	u := &s.m.proposals.succession
	loses := s.changesLeader() || (s.before.Leader != "" && s.lacksLeader())
	if loses && h.sawTransfer(s.before.Term, s.after.Term) {
		*u = succession{at: h.Now, suspended: s.m.Suspended, open: true}
	}
	u.open = u.open && !u.overdue
	u.overdue = h.Now-u.at-(s.m.Suspended-u.suspended) > lateAnswerTimeouts*h.timeoutOf(s.m)
}
