package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
)

// electionSafety is I1, Election Safety (§5.2): at most one leader can be elected in a given term.
//
// The first member seen to lead a term is recorded as its leader. No other member may lead that
// term after it, nor the same member once more: not after a restart, nor after it has stepped down.
//
// The record also keeps the leader's log as it grows. Other checkers compare against that log.
func (h *History) electionSafety(s *step) {
	if s.after.Role != core.Leader {
		h.ledBriefly(s)
		return
	}
	l := h.leaders[s.after.Term]
	if l == nil {
		l = &leadership{m: s.m, life: s.m.Life}
		h.leaders[s.after.Term] = l
		h.Elections++
	} else {
		h.Check(l.m == s.m && l.life == s.m.Life, "I1 election safety",
			"m%d leads term %d, and so did m%d", s.m.Index, s.after.Term, l.m.Index)
		h.Check(s.leads(), "I1 election safety", "m%d is elected a second time in term %d", s.m.Index,
			s.after.Term)
	}
	for len(l.chains) < len(s.m.Current.log) {
		l.chains = append(l.chains, s.m.Current.log[len(l.chains)].chain)
	}
}

// ledBriefly records the member as a term's leader if it won that term and stepped down again between two outputs. Its
// status never shows it as leader, but its first heartbeats are still sent, so other members may follow it.
func (h *History) ledBriefly(s *step) {
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		if _, ok := msg.Body.(*message.Heartbeat); !ok || h.leaders[msg.Term] != nil {
			continue
		}
		h.Check(h.won(s.m, msg.Term, s.config), "I1 election safety",
			"m%d sends heartbeats in term %d, which it has not won", s.m.Index, msg.Term)
		l := &leadership{m: s.m, life: s.m.Life}
		// Leave out entries of later terms, which the member may already have received from its successor.
		for _, x := range s.m.Current.log {
			if x.term <= msg.Term {
				l.chains = append(l.chains, x.chain)
			}
		}
		h.leaders[msg.Term] = l
		h.Elections++
	}
}
