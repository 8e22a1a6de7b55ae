package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// readQuorum checks that a leader without a lease hears from a quorum before it gives a follower a read index (I23,
// thesis §6.4). Skipping that step rarely causes a stale read, so checking the values read is not enough.
//
// The quorum may include the requester, and voters that answered a heartbeat sent after the request. Voters that have
// lost their data don't count.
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
	// sent is the highest round number in any heartbeat that the leader has sent.
	sent    uint64
	answers []roundAnswer
	// requests holds the followers' read index requests. Don't iterate over the map, because its random order would
	// make runs nondeterministic.
	requests map[readRequestID]readRequest
}

// roundAnswer is the newest heartbeat round that a follower has answered. A follower with a new data directory gets a
// separate record.
type roundAnswer struct {
	from  raft.Incarnation
	round uint64
}

type readRequestID struct {
	from raft.PeerID
	id   uint64
}

// readRequest records the state at the moment when a follower first sent a read index request.
type readRequest struct {
	from raft.Incarnation
	// last is the follower's last log index when it sent the request.
	last raft.Index
	// after is the leader's newest heartbeat round at the time of the request. Only replies to later rounds confirm the
	// read.
	after uint64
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

// confirmed checks that the leader has heard from a quorum since the read index request q was sent. If the leader's
// configuration has just changed, a quorum of the old or the new configuration is enough.
func (h *History) confirmed(s *step, r *rounds, q readRequest) {
	quorum := func(c *raft.Configuration, withAsker bool) bool {
		return Quorum(c, func(id raft.PeerID) bool {
			// listed reports whether n is the data directory ID that c records for this voter. An ID can be replaced by
			// a successor, and either side may have the newer one, so compare both ways.
			listed := func(n raft.Incarnation) bool {
				return n.ID == id && (Same(n.Number, Listed(c, id)) || Same(Listed(c, id), n.Number))
			}
			answered := func(a roundAnswer) bool { return a.round > q.after && listed(a.from) }
			return id == s.m.ID || (withAsker && listed(q.from)) || slices.ContainsFunc(r.answers, answered)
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

// matchOf returns the leader's match index for a follower, or 0 if the leader knows the follower by a different data
// directory ID.
func matchOf(leader *core.Status, of raft.Incarnation) raft.Index {
	for i := range leader.Peers {
		if p := &leader.Peers[i]; p.ID == of.ID && p.Incarnation == of.Number {
			return p.Match
		}
	}
	return 0
}
