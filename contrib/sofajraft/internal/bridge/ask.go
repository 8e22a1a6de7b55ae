package bridge

import (
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// callTime is the timeout that sofa-jraft uses for most calls.
const callTime = 5 * time.Second

// call is an outgoing call that has not returned yet.
type call struct {
	to       raft.PeerID
	addr     string
	peer     string // the receiver, in sofa-jraft's notation
	term     raft.Term
	returned func(response wire.Message) // receives the response, or nil if the call failed
}

// peer is the bridge's state for one follower, during a term in which this member leads.
type peer struct {
	term         raft.Term
	acknowledged raft.LogID // the last entry that the follower has acknowledged
	installing   raft.LogID // the snapshot of an InstallSnapshot call in progress, or zero
	failed       raft.LogID // the last snapshot that the follower failed to install
	// fetched is how many bytes the follower has downloaded of the snapshot that it is installing.
	fetched int64
	// installBegan is when the InstallSnapshot call in progress was made.
	installBegan time.Duration
	// answeredAt is when the follower last responded to a call.
	answeredAt time.Duration
}

func (p *peer) acknowledge(id raft.LogID) {
	if p.acknowledged.Index < id.Index {
		p.acknowledged = id
	}
}

// peer returns the state of follower id in the given term.
func (b *Bridge) peer(id raft.PeerID, term raft.Term) *peer {
	p := b.peers[id]
	if p == nil || p.term < term {
		p = &peer{term: term}
		b.peers[id] = p
	}
	if p.term > term { // a late response from an earlier term must not change the current state
		return &peer{term: term}
	}
	return p
}

// ask translates a request message from this member into a call of sofa-jraft.
func (b *Bridge) ask(addr string, m *raft.Message) {
	c := &call{to: m.To, addr: addr, term: m.Term}
	var err error
	if c.peer, err = wire.FormatPeer(raft.Peer{ID: m.To, Addr: addr}); err != nil {
		b.problem("nothing is sent to %s: %w", m.To, err)
		return
	}
	switch m.Body.(type) {
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot:
		b.leadTerm, b.leader = m.Term, b.o.Member.ID
	}
	switch body := m.Body.(type) {
	case *message.RequestVote:
		b.askVote(c, body)
	case *message.AppendEntries:
		b.askAppend(c, body)
	case *message.Heartbeat:
		b.askHeartbeat(c, body)
	case *message.InstallSnapshot:
		b.askInstall(c, body)
	case *message.TimeoutNow:
		// Ignore the response to TimeoutNow. If the follower starts an election, the leader learns that from its
		// RequestVote.
		c.returned = func(wire.Message) {}
		b.call(c, Call{Method: wire.TimeoutNow, Timeout: callTime, Request: &wire.TimeoutNowRequest{
			Group: string(b.o.Member.Group), Server: b.self, Peer: c.peer, Term: int64(c.term),
		}})
	case *message.ReadIndex:
		b.askRead(c, body)
	}
}

func (b *Bridge) call(c *call, out Call) {
	out.ID, out.Addr = b.nextNumber(), c.addr
	b.calls[out.ID] = c
	b.out.Calls = append(b.out.Calls, out)
}

// Returned reports the response to a call. A nil response means that the call failed, and may or may not have
// arrived. The member is then told nothing, as if a message had been lost.
func (b *Bridge) Returned(now time.Duration, id uint64, response wire.Message) {
	b.now = now
	if c := b.calls[id]; c != nil {
		delete(b.calls, id)
		if p := b.peers[c.to]; p != nil && response != nil {
			p.answeredAt = now
		}
		c.returned(response)
	}
}

// askVote sends a vote or pre-vote request to a peer.
//
// Leadership transfers need a workaround. In this library, the new leader starts with a pre-vote, only to check that it
// can reach the voters. A sofa-jraft voter rejects the pre-vote because it still has a leader, although it would grant
// the real vote. So askVote reports such a rejection as a granted pre-vote, unless the voter has already reached the
// requested term.
func (b *Bridge) askVote(c *call, v *message.RequestVote) {
	c.returned = func(response wire.Message) {
		r, ok := response.(*wire.RequestVoteResponse)
		if !ok || r.Error != nil || r.Term < 0 {
			return
		}
		granted := r.Granted || (v.Pre && v.Transfer && raft.Term(r.Term) < c.term)
		b.deliver(c.to, raft.Term(r.Term), &message.RequestVoteReply{
			Pre: v.Pre, Granted: granted, Asked: c.term, Incarnation: message.ForeignIncarnation,
		})
	}
	b.call(c, Call{Method: wire.RequestVote, Timeout: b.o.ElectionTimeout,
		Request: &wire.RequestVoteRequest{
			Group: string(b.o.Member.Group), Server: b.self, Peer: c.peer, Term: int64(c.term),
			LastLogTerm: int64(v.Last.Term), LastLogIndex: int64(v.Last.Index), PreVote: v.Pre,
		}})
}

func (b *Bridge) appendRequest(
	c *call, prev raft.LogID, commit raft.Index,
) *wire.AppendEntriesRequest {
	return &wire.AppendEntriesRequest{
		Group: string(b.o.Member.Group), Server: b.self, Peer: c.peer, Term: int64(c.term),
		PrevLogTerm: int64(prev.Term), PrevLogIndex: int64(prev.Index), Committed: int64(commit),
	}
}

func (b *Bridge) askAppend(c *call, a *message.AppendEntries) {
	r := b.appendRequest(c, a.Prev, a.Commit)
	if err := wire.FormatEntries(r, a.Entries); err != nil {
		b.problem("entries after %v are not sent to %s: %w", a.Prev, c.to, err)
		return
	}
	last := a.Prev
	if n := len(a.Entries); n > 0 {
		last = a.Entries[n-1].ID()
	}
	prev, probe := a.Prev, a.Probe
	c.returned = func(response wire.Message) {
		r, ok := response.(*wire.AppendEntriesResponse)
		if !ok || r.Error != nil || r.Term < int64(c.term) {
			return
		}
		reply := &message.AppendEntriesReply{
			Reject: true, Prev: prev.Index, Incarnation: message.ForeignIncarnation, Probe: probe,
		}
		switch {
		case raft.Term(r.Term) > c.term:
		case r.Success:
			b.peer(c.to, c.term).acknowledge(last)
			reply.Reject, reply.Match = false, last.Index
		case prev.Index > 0:
			reply.Hint = raft.LogID{Term: prev.Term, Index: prev.Index - 1}
			if r.LastLogIndex != nil {
				reply.Hint.Index = min(reply.Hint.Index, raft.Index(max(*r.LastLogIndex, 0)))
			}
		}
		b.deliver(c.to, raft.Term(r.Term), reply)
	}
	b.call(c, Call{Method: wire.AppendEntries, Request: r, Timeout: callTime, Ordered: true})
}

// askHeartbeat sends a heartbeat. A sofa-jraft follower commits only up to the heartbeat's prevLogIndex, so
// askHeartbeat sets that to the last entry that the follower has acknowledged.
//
// A stuck leader sets h.Blocked to ask its followers to elect a successor. sofa-jraft has no such flag, so askHeartbeat
// sends nothing instead, which has the same effect.
func (b *Bridge) askHeartbeat(c *call, h *message.Heartbeat) {
	if h.Blocked {
		return
	}
	p := b.peer(c.to, c.term)
	c.returned = func(response wire.Message) {
		r, ok := response.(*wire.AppendEntriesResponse)
		if !ok || r.Error != nil || (h.Round == 0 && r.Term <= int64(c.term)) {
			return
		}
		reply := &message.HeartbeatReply{Incarnation: message.ForeignIncarnation}
		if raft.Term(r.Term) > c.term {
			b.deliver(c.to, raft.Term(r.Term), reply)
			return
		}
		// A rejected heartbeat means that the follower may have lost its log. Forget its acknowledgements, so that the
		// leader probes its log again.
		if !r.Success {
			p.acknowledged = raft.LogID{}
		}
		reply.Round = h.Round
		reply.Received, reply.Match = p.acknowledged.Index, p.acknowledged.Index
		b.deliver(c.to, c.term, reply)
	}
	b.call(c, Call{Method: wire.AppendEntries, Timeout: b.o.ElectionTimeout / 2,
		Request: b.appendRequest(c, p.acknowledged, h.Commit)})
}

// askRead asks the leader for a read index. Failures are ignored, because the member repeats the request until it
// gets an index.
func (b *Bridge) askRead(c *call, q *message.ReadIndex) {
	c.returned = func(response wire.Message) {
		r, ok := response.(*wire.ReadIndexResponse)
		if ok && r.Error == nil && r.Success && r.Index >= 0 {
			b.deliver(c.to, c.term, &message.ReadIndexReply{ID: q.ID, Index: raft.Index(r.Index)})
		}
	}
	b.call(c, Call{Method: wire.ReadIndex, Timeout: callTime, Request: &wire.ReadIndexRequest{
		Group: string(b.o.Member.Group), Server: b.self, Peer: c.peer,
	}})
}
