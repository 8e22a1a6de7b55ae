package checkers

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// heartbeat records the last heartbeat that a member received from its leader. It is zero if there was none, or if the
// leader has reported that it can't make progress.
type heartbeat struct {
	life uint64
	term raft.Term
	at   time.Duration
}

// Hears is called for each message that a member is about to receive. It records the time of the leader's heartbeats.
func (h *History) Hears(m *Member, msg *raft.Message) {
	switch b, ok := msg.Body.(*message.Heartbeat); {
	case !ok || b.Round == 0:
	case b.Blocked:
		m.heartbeat = heartbeat{}
	case msg.From == m.Status.Leader && msg.Term == m.Status.Term:
		m.heartbeat = heartbeat{m.Life, msg.Term, h.Now}
	}
}

// HearsHost records that m's process has received a heartbeat from the process of m's leader. The checker treats it
// like a Raft heartbeat from that leader.
func (h *History) HearsHost(m *Member) { m.heartbeat.at = h.Now }

// Disconnected records that the member was told of a broken connection. The member may then support an election despite
// a recent heartbeat.
func (m *Member) Disconnected() { m.heartbeat = heartbeat{} }

// loyalty checks that there is no election while a majority hears the leader, under any faults (invariant I34). An
// election needs a majority of pre-votes. So it is enough to check that no follower requests or grants a pre-vote
// within Options.SuspicionTimeout of its leader's last heartbeat. Leadership transfers are exempt.
func (h *History) loyalty(s *step) {
	last := s.m.heartbeat
	// Use only 90% of the timeout, because the member's clock may run 10% fast.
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
