package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
)

// oldTermInert checks invariant I12 (§5.1): a message with a stale term must not change the receiver's state. It
// compares the member's status before and after the message, provided that the member handled no other input in
// between.
//
// Pre-vote replies are exempt, because a valid reply carries the voter's own term, which may be lower (thesis §9.6).
func (h *History) oldTermInert(s *step) {
	if !s.singleInput || len(s.received) != 1 || s.received[0].Term >= s.before.Term {
		return
	}
	if v, ok := s.received[0].Body.(*message.RequestVoteReply); ok && v.Pre {
		return
	}
	switch s.received[0].Body.(type) {
	case *message.Located, *message.Members: // these messages belong to no term
		return
	}
	a, b := &s.before, &s.after
	if s.leads() && a.Configuration.Life == 0 && b.Configuration.Life != 0 {
		// The leader has just assigned the group's random ID. A stale message may trigger that, because it reports the
		// sender's protocol version, for which the leader was waiting.
		return
	}
	same := a.Situation == b.Situation && a.Vote == b.Vote && a.Committed == b.Committed
	// The successor in a transfer appends its own waiting commands once the old leader has answered those before them.
	_, answer := s.received[0].Body.(*message.ProposeReply)
	term := s.received[0].Term
	if h.Excuse(DisturbedTransfer, answer && s.leads() && s.m.proposals.succession.open && h.sawTransfer(term, term)) {
		same = same && !b.Last.Less(a.Last) && s.out.Write.Truncate == 0 && s.out.Write.HardState == nil
	} else {
		same = same && a.Last == b.Last && s.out.Write.Seq == 0
	}
	// Check that no peer's match index has changed. Ignore peers that have disappeared from the status, because a
	// leader forgets removed peers on a timer.
	for i := range b.Peers {
		same = same && slices.ContainsFunc(a.Peers, func(p core.PeerStatus) bool {
			return p.ID == b.Peers[i].ID && p.Match == b.Peers[i].Match
		})
	}
	h.Check(same, "I12 old terms are inert", "m%d in term %d: a %T of term %d changes its state",
		s.m.Index, a.Term, s.received[0].Body, s.received[0].Term)
}
