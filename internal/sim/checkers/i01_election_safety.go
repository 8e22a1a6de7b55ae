package checkers

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
)

// electionSafety checks invariant I1, Election Safety (§5.2): at most one leader can be elected in a given term. Even
// the same member must not be elected twice in a term, for example after a restart.
//
// It also records each term's leader and that leader's log, for use by other checkers.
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

// ledBriefly records a leader that was elected and stepped down within one event loop iteration. Such a member's status
// never shows it as leader. But its first heartbeats are still sent, so other members may follow it.
func (h *History) ledBriefly(s *step) {
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		if _, ok := msg.Body.(*message.Heartbeat); !ok || h.leaders[msg.Term] != nil {
			continue
		}
		h.Check(h.won(s.m, msg.Term, s.config), "I1 election safety",
			"m%d sends heartbeats in term %d, which it has not won", s.m.Index, msg.Term)
		l := &leadership{m: s.m, life: s.m.Life}
		// Record the log that the member had as leader. Skip entries of later terms, which it received after stepping
		// down.
		for _, x := range s.m.Current.log {
			if x.term <= msg.Term {
				l.chains = append(l.chains, x.chain)
			}
		}
		h.leaders[msg.Term] = l
		h.Elections++
	}
}
