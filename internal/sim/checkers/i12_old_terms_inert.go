package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
)

// oldTermInert is I12 (§5.1): if a server receives a request with a stale term number, it rejects
// the request.
//
// The member may reply, but its state must stay as it was. The checker looks at steps whose only
// input was such a message and compares the status before and after. Replies to pre-votes are
// exempt: they carry the voter's term and name separately the term that they are about (thesis
// §9.6).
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
		// This change of state is allowed. Even a stale message tells the leader its sender's protocol version. The
		// leader may have been waiting for that to give the group its random ID, Configuration.Life.
		return
	}
	same := a.Situation == b.Situation && a.Vote == b.Vote && a.Last == b.Last &&
		a.Committed == b.Committed &&
		s.out.Write.Seq == 0
	// Compare only the peers that the member still tracks. It may just have dropped a removed peer after a timeout,
	// which has nothing to do with the stale message.
	for i := range b.Peers {
		same = same && slices.ContainsFunc(a.Peers, func(p core.PeerStatus) bool {
			return p.ID == b.Peers[i].ID && p.Match == b.Peers[i].Match
		})
	}
	h.Check(same, "I12 old terms are inert", "m%d in term %d: a %T of term %d changes its state",
		s.m.Index, a.Term, s.received[0].Body, s.received[0].Term)
}
