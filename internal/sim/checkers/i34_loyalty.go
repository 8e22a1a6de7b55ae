package checkers

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// heartbeat is the last heartbeat that a member received from a leader that is not blocked. It is zero if there is
// none.
type heartbeat struct {
	life uint64
	term raft.Term
	at   time.Duration
}

// Hears records a message that a member is about to get.
func (h *History) Hears(m *Member, msg *raft.Message) {
	switch b, ok := msg.Body.(*message.Heartbeat); {
	case !ok || b.Round == 0:
	case msg.Envelope.Revision < msg.Envelope.Understands && !b.Blocked: // such a heartbeat lacks the life ID, and does not count
	case b.Blocked:
		m.heartbeat = heartbeat{}
	case msg.From == m.Status.Leader && msg.Term == m.Status.Term:
		m.heartbeat = heartbeat{m.Life, msg.Term, h.Now}
	}
}

// HearsHost records a Host heartbeat that counts as a heartbeat from the member's leader.
func (h *History) HearsHost(m *Member) { m.heartbeat.at = h.Now }

// Disconnected records that a member was told of a broken stream.
func (m *Member) Disconnected() { m.heartbeat = heartbeat{} }

// loyalty is the part of I34 that holds under any faults: there is no election while a majority hears the leader. An
// election needs the pre-votes of a majority. So it is enough to check that no follower requests or grants a pre-vote
// within the suspicion timeout after a heartbeat. Leadership transfers are exempt.
func (h *History) loyalty(s *step) {
	last := s.m.heartbeat
	// The member's clock may be 10% fast.
	least := cmp.Or(h.limits.SuspicionTimeout, h.limits.ElectionTimeout) * 9 / 10
	if !s.singleInput || s.after.Leader == "" || last.life != s.m.Life || last.term != s.after.Term ||
		h.Now-last.at >= least {
		return
	}
	for _, msg := range s.received {
		if b, ok := msg.Body.(*message.RequestVote); ok && b.Transfer {
			return
		}
	}
	for i := range s.out.Messages {
		disloyal := false
		switch b := s.out.Messages[i].Body.(type) {
		case *message.RequestVote:
			disloyal = !b.Transfer
		case *message.RequestVoteReply:
			disloyal = b.Pre && b.Granted
		}
		h.Check(!disloyal, "I34 stable leadership",
			"m%d supports an election %v after a heartbeat of its leader", s.m.Index, h.Now-last.at)
	}
}
