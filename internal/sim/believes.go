package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// assurance is when a member last learned that its group can do without unknown peers. The
// simulator keeps that itself, so that it does not go by the code under test.
type assurance struct {
	ledAt      time.Duration                 // it started, led, or heard its leader or a follower
	answeredAt map[raft.PeerID]time.Duration // of each voter's last answer; never ranged over
}

// noteAssurance looks at a message that the member is about to get.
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

// assured reports whether the member has been assured within the time of a check on an unknown
// peer, which is four election timeouts by a clock that may be fast.
func (m *member) assured() bool {
	s, since := &m.Status, m.c.now-m.c.swarm.Election*7/2
	return s.Role == core.Leader || m.ledAt > since ||
		checkers.Quorum(&s.Configuration, func(id raft.PeerID) bool {
			at, answered := m.answeredAt[id]
			return answered && at > since ||
				id == m.ID && checkers.Listed(&s.Configuration, id) == s.Incarnation
		})
}

// acceptsUnknownPeers reports whether docs/internals/TRUST.md lists the member among those that
// believe a non-member.
func (m *member) acceptsUnknownPeers() bool {
	s := &m.Status
	switch {
	case !m.Configuration().Founded() || !s.Configuration.Founded(): // it never had a leader
		return true
	case len(s.Configuration.Voters) == 1 && slices.Contains(s.NoVote, m.ID): // nobody to ask
		return true
	case m.assured():
		return false
	}
	noVote := !checkers.Same(s.Incarnation, checkers.Listed(&s.Configuration, m.ID))
	return !m.c.strict() || noVote && !s.WasCurrent // it may replay old history
}
