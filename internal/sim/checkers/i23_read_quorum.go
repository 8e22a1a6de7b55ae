package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// readQuorum is the reason for I23 (thesis §6.4): before it answers a read, a leader makes sure
// that it has not been superseded, by hearing from a majority.
//
// A stale read needs a second leader at the right moment, so [History.Served] seldom detects a wrong quorum. This
// checker tests every read index that a follower gets without a lease. A voter counts if its recorded incarnation has
// answered a round that was first sent after the request. The requesting follower counts through its request, unless
// it was rolled back behind the index that it acknowledged to the leader.
func (h *History) readQuorum(s *step) {
	for _, msg := range s.received {
		b, ok := msg.Body.(*message.HeartbeatReply)
		if l := h.leaders[msg.Term]; ok && l != nil && l.m == s.m {
			l.rounds.noteAnswer(raft.Incarnation{ID: msg.From, Number: b.Incarnation}, b.Round)
		}
	}
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		l := h.leaders[msg.Term]
		if l == nil {
			continue
		}
		switch b := msg.Body.(type) {
		case *message.Heartbeat:
			l.rounds.sent = max(l.rounds.sent, b.Round)
		case *message.ReadIndex:
			if !b.Lease {
				l.rounds.noteRequest(s.m, b.ID)
			}
		case *message.ReadIndexReply:
			if q, asked := l.rounds.requests[readRequestID{msg.To, b.ID}]; asked && !b.Refused {
				h.confirmed(s, &l.rounds, q)
			}
		}
	}
}

// rounds records a leader's heartbeat rounds, and the replies and read index requests of its followers.
type rounds struct {
	sent     uint64 // the newest round sent
	answers  []roundAnswer
	requests map[readRequestID]readRequest // never ranged over
}

// roundAnswer is the newest round that one incarnation of a follower has answered.
type roundAnswer struct {
	from  raft.Incarnation
	round uint64
}

type readRequestID struct {
	from raft.PeerID
	id   uint64
}

// readRequest records the state when a follower first sent a read index request.
type readRequest struct {
	from  raft.Incarnation
	last  raft.Index // the follower's last index
	after uint64     // the leader's newest round
}

func (r *rounds) noteAnswer(from raft.Incarnation, round uint64) {
	if at := slices.IndexFunc(r.answers, func(a roundAnswer) bool { return a.from == from }); at >= 0 {
		r.answers[at].round = max(r.answers[at].round, round)
	} else {
		r.answers = append(r.answers, roundAnswer{from, round})
	}
}

func (r *rounds) noteRequest(m *Member, id uint64) {
	if r.requests == nil {
		r.requests = map[readRequestID]readRequest{}
	}
	if _, repeated := r.requests[readRequestID{m.ID, id}]; !repeated {
		from := raft.Incarnation{ID: m.ID, Number: m.Current.Hard.Incarnation}
		r.requests[readRequestID{m.ID, id}] = readRequest{from, m.Current.Last(), r.sent}
	}
}

// confirmed checks that a quorum confirmed the reply to a read index request, in the configuration before or after
// the step.
func (h *History) confirmed(s *step, r *rounds, q readRequest) {
	quorum := func(c *raft.Configuration, withAsker bool) bool {
		return Quorum(c, func(id raft.PeerID) bool {
			listed := func(n raft.Incarnation) bool { // a move may have changed the incarnation since
				return n.ID == id && (Same(n.Number, Listed(c, id)) || Same(Listed(c, id), n.Number))
			}
			answered := func(a roundAnswer) bool { return a.round > q.after && listed(a.from) }
			return id == s.m.ID || withAsker && listed(q.from) || slices.ContainsFunc(r.answers, answered)
		})
	}
	now := s.m.Configuration()
	if quorum(s.config, false) || quorum(now, false) {
		return
	}
	const name = "I23 read quorum"
	h.Check(quorum(s.config, true) || quorum(now, true), name,
		"m%d gives %s a read index, and has not heard a quorum of %v since the question", s.m.Index,
		q.from.ID, now)
	acked := min(matchOf(&s.before, q.from), matchOf(&s.after, q.from))
	h.Check(q.last >= acked || !h.forgot(q.from.ID, q.from.Number), name,
		"m%d counts the read index request of %s, which has acknowledged %d and was rolled back to %d", s.m.Index,
		q.from.ID, acked, q.last)
	h.ReadsAtOnce++
}

// matchOf returns the leader's match index for one incarnation of a follower.
func matchOf(leader *core.Status, of raft.Incarnation) raft.Index {
	for i := range leader.Peers {
		if p := &leader.Peers[i]; p.ID == of.ID && p.Incarnation == of.Number {
			return p.Match
		}
	}
	return 0
}
