package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// assurance records when a member last had evidence that the voters it knows are working: it heard of a leader, or the
// voters answered it. While that evidence is recent, the member must not accept a leader from outside its
// configuration. The simulator tracks this independently of the code under test.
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
			if m.answeredAt[msg.From] = m.c.now; b.Led {
				m.ledAt = m.c.now
			}
		}
	}
}

// assured reports whether the member has recently heard of a leader, or heard from a quorum of its voters. Such a
// member must not accept a leader from outside its configuration.
//
// The core asks its voters for four election timeouts before it accepts such a leader. Only the last 3.5 count as
// recent here, because the member's clock may be fast.
func (m *member) assured() bool {
	s, since := &m.Status, m.c.now-m.c.swarm.Election*7/2
	return s.Role == core.Leader || m.ledAt > since ||
		checkers.Quorum(&s.Configuration, func(id raft.PeerID) bool {
			at, answered := m.answeredAt[id]
			return answered && at > since ||
				id == m.ID && checkers.Listed(&s.Configuration, id) == s.Incarnation
		})
}

// acceptsUnknownPeers reports whether the member is currently allowed to trust a peer outside its configuration that
// wants to lead. The rules are in docs/internals/TRUST.md.
func (m *member) acceptsUnknownPeers() bool {
	s := &m.Status
	switch {
	// The member has never had a leader, so it can't know the group's current voters.
	case !m.Configuration().Founded() || !s.Configuration.Founded():
		return true
	// The member is the only voter that it knows of, and its own vote does not count. So it can't ask any voter whether
	// an unknown peer is legitimate.
	case len(s.Configuration.Voters) == 1 && slices.Contains(s.NoVote, m.ID):
		return true
	case m.assured():
		return false
	}
	noVote := !checkers.Same(s.Incarnation, checkers.Listed(&s.Configuration, m.ID))
	// With StrictMembership, a member accepts unknown peers only if it has no vote and has not caught up since it
	// started. It may be replaying old configurations that don't list the current leader.
	return !m.c.strict() || noVote && !s.WasCurrent
}
