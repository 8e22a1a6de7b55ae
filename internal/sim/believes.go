package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// assurance records a member's last contact with a leader and with each voter. From these times, the simulator
// independently decides whether the member may follow a leader outside its configuration.
type assurance struct {
	// ledAt is when the member last knew that its group had a leader: it was the leader, got a heartbeat, or heard from
	// a voter that has a leader. Starting the member also sets ledAt.
	ledAt time.Duration
	// answeredAt is when each voter last replied to this member with its configuration. Don't iterate over the map,
	// because its random order would make runs nondeterministic.
	answeredAt map[raft.PeerID]time.Duration
}

// noteAssurance records the current time if an incoming message shows that the member's group has a leader, or that one
// of its voters is reachable.
func (m *member) noteAssurance(msg *raft.Message) {
	if msg.To != m.ID {
		return // the sender has a wrong address, and the member drops the message
	}
	switch b := msg.Body.(type) {
	case *message.Heartbeat:
		if msg.From == m.Status.Leader && msg.Term == m.Status.Term {
			m.ledAt = m.c.now
		}
	case *message.Members:
		counts := func(k *raft.Configuration) bool {
			return k.IsVoter(msg.From) && checkers.Listed(k, msg.From) == msg.Envelope.Incarnation
		}
		if counts(&m.Status.Configuration) && counts(m.c.history.Members()) &&
			b.Configuration.Index == m.Status.Configuration.Index {
			m.answeredAt[msg.From] = m.c.now
			if b.Led {
				m.ledAt = m.c.now
			}
		}
	}
}

// assured reports whether the member has recently heard of a leader, or from a quorum. If so, it must not follow a
// leader outside its configuration.
//
// The limit is 3.5 election timeouts instead of the Raft core's 4, because the member's clock may be fast.
func (m *member) assured() bool {
	s, since := &m.Status, m.c.now-m.c.swarm.Election*7/2
	return s.Role == core.Leader || m.ledAt > since ||
		checkers.Quorum(&s.Configuration, func(id raft.PeerID) bool {
			at, answered := m.answeredAt[id]
			return (answered && at > since) ||
				(id == m.ID && checkers.Listed(&s.Configuration, id) == s.Incarnation)
		})
}

// acceptsUnknownPeers reports whether the member may currently accept a candidate or leader that its configuration does
// not list. A member needs to do so if it has missed membership changes. See docs/internals/TRUST.md.
func (m *member) acceptsUnknownPeers() bool {
	s := &m.Status
	switch {
	// Accept any peer if the member has never had a leader, because it can't know the group's current voters.
	case !m.Configuration().Founded() || !s.Configuration.Founded():
		return true
	// A sole voter whose vote no longer counts accepts any peer, because it has no other voter to ask about that peer.
	case len(s.Configuration.Voters) == 1 && slices.Contains(s.NoVote, m.ID):
		return true
	case m.assured():
		return false
	}
	noVote := !checkers.Same(s.Incarnation, checkers.Listed(&s.Configuration, m.ID))
	// With StrictMembership, a member may follow an unknown leader only while it can't vote and is still catching up.
	// Its partial log may not list the current leader yet.
	return !m.c.strict() || (noVote && !s.WasCurrent)
}
