package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// assurance records when a member last learned that its group does not need an unknown peer as leader. The simulator
// tracks this itself, so that it does not depend on the code under test.
type assurance struct {
	// ledAt is when the member last started, led, or heard from its leader or from a voter that has a leader.
	ledAt time.Duration
	// answeredAt is when each voter last sent its configuration. The map is never ranged over.
	answeredAt map[raft.PeerID]time.Duration
}

// noteAssurance updates the member's assurance from a message that it is about to receive.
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

// assured reports whether the member has recently learned that its group needs no unknown peer. The core inquires about
// an unknown peer for four election timeouts. Only the last 3.5 count as recent here, because the member's clock may be
// fast.
func (m *member) assured() bool {
	s, since := &m.Status, m.c.now-m.c.swarm.Election*7/2
	return s.Role == core.Leader || m.ledAt > since ||
		checkers.Quorum(&s.Configuration, func(id raft.PeerID) bool {
			at, answered := m.answeredAt[id]
			return answered && at > since ||
				id == m.ID && checkers.Listed(&s.Configuration, id) == s.Incarnation
		})
}

// acceptsUnknownPeers reports whether, according to docs/internals/TRUST.md, the member may currently believe a
// non-member.
func (m *member) acceptsUnknownPeers() bool {
	s := &m.Status
	switch {
	case !m.Configuration().Founded() || !s.Configuration.Founded(): // the member never had a leader
		return true
	case len(s.Configuration.Voters) == 1 && slices.Contains(s.NoVote, m.ID): // the member has no other voter to ask
		return true
	case m.assured():
		return false
	}
	noVote := !checkers.Same(s.Incarnation, checkers.Listed(&s.Configuration, m.ID))
	return !m.c.strict() || noVote && !s.WasCurrent // the member may be replaying old configurations
}
