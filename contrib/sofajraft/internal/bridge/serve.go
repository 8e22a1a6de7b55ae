package bridge

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// reorderTimeout is how long an out-of-order AppendEntries waits for its predecessor. gRPC serves each call in its own
// goroutine, so about one request in a few dozen overtakes another. If such a request were rejected, the leader would
// have to probe, and resend all requests in flight.
const reorderTimeout = 100 * time.Millisecond

// replyTimeout is how long an incoming call waits for this member's reply. It is shorter than sofa-jraft's timeout of 5
// s.
const replyTimeout = 4 * time.Second

// incomingCall is an RPC from a peer that is waiting for the local member's answer.
type incomingCall struct {
	id   uint64
	from raft.Peer
	term raft.Term
	// number identifies this call in the message that is delivered to the local member. The member echoes it, so that
	// the reply can be matched to the call.
	number uint64
	// respond builds the response message that matches this RPC's type, from a term, a success flag and an optional
	// error.
	respond  func(term raft.Term, ok bool, e *wire.Error) wire.Message
	answered bool

	until time.Duration
	// due is the function that runs when the call's deadline expires.
	due func(*Bridge)

	kind kind
	pre  bool // the call asks for a pre-vote
	// prev is the prevLogIndex of an AppendEntries call.
	prev raft.Index
	// last is the index of the last entry in an AppendEntries request, or its prevLogIndex if it has no entries.
	last      raft.Index
	overtakes bool // the request arrived out of order, and waits for its predecessor
	// rejected is nil unless this call is a heartbeat that has failed the local log consistency check. It then points
	// to the highest index at which the local log may match the leader's.
	rejected *int64
	snapshot raft.SnapshotMeta      // the snapshot to install, or zero while it is being fetched
	body     *message.AppendEntries // the entries that this member has not acknowledged yet
}

// kind is the type of an incoming call.
type kind uint8

const (
	other kind = iota
	vote
	// entries stands for any AppendEntries RPC other than a heartbeat. That includes the empty requests with which a
	// leader probes a follower's log.
	entries
	heartbeat
	install
	read
)

// answer responds to s, unless s has already been answered.
func (b *Bridge) answer(s *incomingCall, response wire.Message) {
	if !s.answered {
		s.answered = true
		b.out.Answers = append(b.out.Answers, Answer{s.id, response})
	}
}

func (b *Bridge) dropAnswered() {
	b.served = slices.DeleteFunc(b.served, func(s *incomingCall) bool { return s.answered })
}

// Cancel forgets a call, because its caller no longer waits.
func (b *Bridge) Cancel(id uint64) {
	b.served = slices.DeleteFunc(b.served, func(s *incomingCall) bool { return s.id == id })
}

// noteTerm records the local member's current term. If the term has advanced, it rejects the unanswered AppendEntries
// and InstallSnapshot RPCs from older terms.
func (b *Bridge) noteTerm(term raft.Term) {
	if term <= b.term {
		return
	}
	b.term = term
	for _, s := range b.served {
		if (s.kind == entries || s.kind == heartbeat || s.kind == install) && s.term < term {
			b.answer(s, s.respond(term, false, nil))
		}
	}
	b.dropAnswered()
}

// Serve handles a call from another member. The caller chooses id, which identifies the call's [Answer].
func (b *Bridge) Serve(now time.Duration, id uint64, request wire.Message) {
	b.now = now
	s := &incomingCall{id: id, number: b.nextNumber(), until: now + replyTimeout}
	s.due = func(b *Bridge) {
		b.answer(s, s.respond(b.term, false, &wire.Error{Code: wire.Busy,
			Text: "this member has not answered in time"}))
	}
	var err error
	switch r := request.(type) {
	case *wire.RequestVoteRequest:
		s.respond = func(term raft.Term, ok bool, e *wire.Error) wire.Message {
			return &wire.RequestVoteResponse{Term: int64(term), Granted: ok, Error: e}
		}
		err = b.serveVote(s, r)
	case *wire.AppendEntriesRequest:
		s.respond = func(term raft.Term, ok bool, e *wire.Error) wire.Message {
			return &wire.AppendEntriesResponse{Term: int64(term), Success: ok, Error: e}
		}
		err = b.serveAppend(s, r)
	case *wire.InstallSnapshotRequest:
		s.respond = response
		err = b.serveInstall(s, r)
	case *wire.TimeoutNowRequest:
		s.respond = response
		err = b.serveTimeoutNow(s, r)
	case *wire.ReadIndexRequest:
		s.respond = func(_ raft.Term, ok bool, e *wire.Error) wire.Message {
			return &wire.ReadIndexResponse{Success: ok, Error: e}
		}
		err = b.serveRead(s, r)
	default:
		return
	}
	if err != nil {
		b.problem("refused a %T: %w", request, err)
		b.answer(s, s.respond(0, false, &wire.Error{Code: wire.Invalid, Text: err.Error()}))
	}
	if !s.answered {
		b.served = append(b.served, s)
	}
}

func response(term raft.Term, ok bool, e *wire.Error) wire.Message {
	return &wire.Response{Term: int64(term), Success: ok, Error: e}
}

// identify parses the sender and the term of a call into s.
func (s *incomingCall) identify(server string, term int64) (err error) {
	if s.from, err = wire.ParsePeer(server); err != nil {
		return err
	}
	s.from.Priority = 0
	id, err := wire.ParseLogID(term, 1)
	s.term = id.Term
	return err
}

// serveVote delivers a vote request to the local member.
//
// A sofa-jraft candidate expects to get votes even from voters that still have a leader. The local member grants such a
// vote only if the request has the leadership transfer flag, which sofa-jraft lacks. So serveVote sets that flag on
// every request except pre-votes.
func (b *Bridge) serveVote(s *incomingCall, r *wire.RequestVoteRequest) error {
	last, err := wire.ParseLogID(r.LastLogTerm, r.LastLogIndex)
	if err == nil {
		err = s.identify(r.Server, r.Term)
	}
	if err != nil {
		return err
	}
	s.kind, s.pre = vote, r.PreVote
	// The local member may ignore a vote request, but the RPC needs a response. So deny the vote after a short timeout.
	s.until = b.now + b.o.ElectionTimeout/3
	s.due = func(b *Bridge) { b.answer(s, s.respond(b.term, false, nil)) }
	b.deliver(s.from.ID, s.term, &message.RequestVote{
		Pre: r.PreVote, Transfer: !r.PreVote, Last: last, Addr: s.from.Addr,
	})
	return nil
}

func (b *Bridge) answerVote(m *raft.Message, r *message.RequestVoteReply) {
	for _, s := range b.served {
		if s.kind == vote && s.from.ID == m.To && s.term == r.Asked && s.pre == r.Pre {
			b.answer(s, s.respond(m.Term, r.Granted && !r.Removed, nil))
		}
	}
	b.dropAnswered()
}

// These limits keep a faulty peer from making the term overflow. A leader's RPC is rejected if its term exceeds
// max(current term, enoughTerms) + maxTermStep. Package core uses the same values.
const (
	enoughTerms = 1 << 61
	maxTermStep = 1 << 24
)

// acceptLeader records the sender of s as the leader of s.term. If that term is stale, implausibly high, or already has
// another leader, acceptLeader rejects the RPC and returns false.
//
// A term can have two leaders because sofa-jraft 1.4.0 asks for votes before its own vote is durable, and may forget
// that vote in a crash. The local member must never see the second leader. Like sofa-jraft itself, acceptLeader answers
// that leader with a higher term, which forces a new election.
func (b *Bridge) acceptLeader(s *incomingCall) bool {
	switch latest := max(b.term, b.leadTerm); {
	case s.term > max(latest, enoughTerms)+maxTermStep:
		b.answer(s, s.respond(latest, false, &wire.Error{Code: wire.Invalid,
			Text: "the term is too far above the current one"}))
		return false
	case s.term < latest:
		b.answer(s, s.respond(latest, false, nil))
		return false
	case s.term == b.leadTerm && b.leader != s.from.ID:
		b.problem("%s and %s both lead term %d: ending that term", b.leader, s.from.ID, s.term)
		b.answer(s, s.respond(s.term+1, false, nil))
		return false
	case s.term > b.leadTerm:
		b.leadTerm, b.leader, b.synced = s.term, s.from.ID, false
	}
	return true
}

func (b *Bridge) serveAppend(s *incomingCall, r *wire.AppendEntriesRequest) error {
	err := s.identify(r.Server, r.Term)
	if err != nil {
		return err
	}
	prev, err := wire.ParseLogID(r.PrevLogTerm, r.PrevLogIndex)
	if err == nil {
		_, err = wire.ParseLogID(0, r.Committed)
	}
	if err != nil {
		return err
	}
	list, err := wire.ParseEntries(r)
	if err != nil {
		return err
	}
	if !b.acceptLeader(s) {
		return nil
	}
	s.kind = entries
	if len(list) == 0 && r.Data == nil {
		s.kind = heartbeat
	}
	s.prev, s.last = prev.Index, prev.Index+raft.Index(len(list))
	body := &message.AppendEntries{
		Prev: prev, Commit: raft.Index(r.Committed), Entries: list, Probe: s.probe(),
	}
	s.body = body
	pass := func() { b.passAppend(s, body) }
	if !b.synced || s.prev <= b.received {
		pass()
		return nil
	}
	giveUp := s.due
	s.overtakes, s.until = true, b.now+min(reorderTimeout, b.o.ElectionTimeout/4)
	s.due = func(b *Bridge) {
		s.until, s.due, s.overtakes = b.now+replyTimeout, giveUp, false
		pass()
	}
	return nil
}

// probe returns a nonzero ID for this RPC, which is passed to the local member in AppendEntries.Probe. The member
// copies the ID into a rejection, so that the bridge knows which RPC was rejected.
func (s *incomingCall) probe() uint32 { return uint32(s.number) | 1<<31 }

// passAppend delivers a request to this member, and then any out-of-order requests that were waiting for it.
func (b *Bridge) passAppend(s *incomingCall, body *message.AppendEntries) {
	if s.kind == heartbeat {
		// Deliver sofa-jraft's heartbeat to the local member as two messages. The first is an empty AppendEntries,
		// which carries the commit index. The second is a Heartbeat, which the member answers without waiting for its
		// disk.
		b.deliver(s.from.ID, s.term, body)
		b.deliver(s.from.ID, s.term, &message.Heartbeat{Round: s.number, Addr: s.from.Addr})
		b.repeatInstalls(s.from.ID, s.term)
		return
	}
	// Deliver a heartbeat before a new leader's first entries, because a joining member learns the leader's address
	// from heartbeats.
	if !b.synced {
		b.deliver(s.from.ID, s.term, &message.Heartbeat{Addr: s.from.Addr})
	}
	b.deliver(s.from.ID, s.term, body)
	b.received, b.synced = s.last, true
	for _, next := range b.served {
		if next.overtakes && next.term == b.leadTerm && next.prev <= b.received {
			next.due(b)
		}
	}
}

func (b *Bridge) answerAppend(m *raft.Message, r *message.AppendEntriesReply) {
	for _, s := range b.served {
		switch {
		case (s.kind != entries && s.kind != heartbeat) || s.from.ID != m.To || s.term != m.Term:
		case r.Reject && r.Probe == s.probe():
			hint := int64(r.Hint.Index)
			if s.kind == heartbeat {
				s.rejected = &hint
				continue
			}
			b.answer(s, &wire.AppendEntriesResponse{Term: int64(m.Term), LastLogIndex: &hint})
		case r.Reject || s.kind == heartbeat || s.overtakes:
		case s.last <= r.Match:
			b.answer(s, s.respond(m.Term, true, nil))
		case s.prev == r.Prev && s.prev < r.Match:
			b.passRest(s, r.Match)
		}
	}
	b.dropAnswered()
}

// passRest removes the entries up to the given index from an AppendEntries request, and delivers the rest to the local
// member again.
//
// The member ignores a request that begins in the compacted part of its log, and replies with the index after which to
// resume. A Java leader would just resend the same request, so the bridge has to trim it.
func (b *Bridge) passRest(s *incomingCall, match raft.Index) {
	n := match - s.prev
	rest := *s.body
	rest.Prev, rest.Entries = rest.Entries[n-1].ID(), rest.Entries[n:]
	s.prev, s.body = match, &rest
	b.deliver(s.from.ID, s.term, &rest)
}

func (b *Bridge) answerHeartbeat(m *raft.Message, r *message.HeartbeatReply) {
	for _, s := range b.served {
		if s.kind != heartbeat || s.from.ID != m.To || s.term != m.Term || s.number != r.Round {
			continue
		}
		has := s.rejected
		if has == nil {
			received := int64(r.Received)
			has = &received
		}
		b.answer(s, &wire.AppendEntriesResponse{
			Term: int64(m.Term), Success: s.rejected == nil, LastLogIndex: has,
		})
	}
	b.dropAnswered()
}

// serveTimeoutNow delivers a TimeoutNow request to the local member, and answers it at once. The response has the
// unchanged term, because a higher term would make the leader step down. The leader should stay until the member's
// pre-vote has shown that it can win.
func (b *Bridge) serveTimeoutNow(s *incomingCall, r *wire.TimeoutNowRequest) error {
	if err := s.identify(r.Server, r.Term); err != nil {
		return err
	}
	if s.term < b.term {
		b.answer(s, s.respond(b.term, false, nil))
		return nil
	}
	b.deliver(s.from.ID, s.term, &message.TimeoutNow{})
	b.answer(s, s.respond(s.term, true, nil))
	return nil
}

func notLeader() *wire.Error {
	return &wire.Error{Code: wire.NoLeader, Text: "this member does not lead"}
}

func (b *Bridge) serveRead(s *incomingCall, r *wire.ReadIndexRequest) error {
	if err := s.identify(r.Server, int64(max(b.term, 1))); err != nil {
		return err
	}
	if b.leader != b.o.Member.ID {
		b.answer(s, s.respond(0, false, notLeader()))
		return nil
	}
	s.kind = read
	b.deliver(s.from.ID, b.term, &message.ReadIndex{ID: s.number})
	return nil
}

// answerRead answers a follower's ReadIndex request, and gives the same answer to all of that follower's earlier
// requests. The leader replies only to a follower's newest request, but sofa-jraft expects a response to each.
func (b *Bridge) answerRead(m *raft.Message, r *message.ReadIndexReply) {
	for _, s := range b.served {
		switch {
		case s.kind != read || s.from.ID != m.To || s.number > r.ID:
		case r.Refused:
			b.answer(s, s.respond(0, false, notLeader()))
		default:
			b.answer(s, &wire.ReadIndexResponse{Index: int64(r.Index), Success: true})
		}
	}
	b.dropAnswered()
}
