// Package bridge translates between the messages of one member and the calls of sofa-jraft.
//
// Members of this library send messages, which may be lost, and one reply may answer several messages. Members of
// sofa-jraft make calls, and each call gets its own response. A [Bridge] tracks the open calls in both directions.
// Like package core, it is a pure state machine without a clock, goroutines or I/O. So the simulator can run whole
// groups through it, without sofa-jraft.
package bridge

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Options configure a [Bridge].
type Options struct {
	Member          transport.Member
	Addr            string // the address of this member
	ElectionTimeout time.Duration
}

// Call is a call to another member. Calls to one member that have Ordered set must arrive in the order in which they
// were made. Report the result with [Bridge.Returned].
type Call struct {
	ID      uint64
	Addr    string
	Method  *wire.Method
	Request wire.Message
	Timeout time.Duration
	Ordered bool
	// Snapshot is set for an InstallSnapshot request. The caller must make that snapshot available, and set the
	// request's URI.
	Snapshot *raft.SnapshotMeta
}

// Answer is the response to a call of another member.
type Answer struct {
	// ID is the ID with which the request was passed to [Bridge.Serve].
	ID       uint64
	Response wire.Message
}

// Fetch asks the caller to download the leader's snapshot. Report the result with [Bridge.Fetched].
type Fetch struct {
	ID   uint64 // the id of the InstallSnapshot call that announced the snapshot
	URI  string
	Meta raft.SnapshotMeta
}

// Output is the work that a Bridge asks its caller to do.
type Output struct {
	Messages []raft.Message // to be delivered to this member, in order
	Calls    []Call
	Answers  []Answer
	Fetches  []Fetch
	Problems []error // errors about messages that could not be translated, and were dropped
}

// Bridge translates between the messages of one local member and the RPCs of sofa-jraft. It is not safe for concurrent
// use.
type Bridge struct {
	o    Options
	self string // this member, in sofa-jraft's notation
	now  time.Duration
	term raft.Term // the highest term seen in this member's messages

	// leadTerm is the latest term whose leader is known.
	leadTerm raft.Term
	// leader is the leader of leadTerm.
	leader raft.PeerID
	// received is the index of the last entry from the current leader that was delivered to the local member.
	received raft.Index
	// synced is true once the local member has been given an AppendEntries from the current leader, not counting
	// heartbeats. Only from then on can the bridge detect requests that arrive out of order.
	synced bool

	// number is the last sequence number that was assigned to an incoming or outgoing RPC.
	number uint64
	served []*incomingCall
	calls  map[uint64]*call
	peers  map[raft.PeerID]*peer
	out    Output
}

// New returns the bridge of a member. It fails if the member's id is not derived from its address.
func New(o Options) (*Bridge, error) {
	self, err := wire.FormatPeer(raft.Peer{ID: o.Member.ID, Addr: o.Addr})
	if err != nil {
		return nil, err
	}
	return &Bridge{o: o, self: self, calls: map[uint64]*call{}, peers: map[raft.PeerID]*peer{}}, nil
}

// Take returns the output that has accumulated since the last Take.
func (b *Bridge) Take() Output {
	out := b.out
	b.out = Output{}
	return out
}

// deliver passes a message to this member.
func (b *Bridge) deliver(from raft.PeerID, term raft.Term, body raft.Body) {
	m := b.o.Member
	b.out.Messages = append(b.out.Messages, raft.Message{
		Cluster: m.Cluster, Group: m.Group, From: from, To: m.ID, Term: term, Body: body,
	})
}

func (b *Bridge) problem(format string, args ...any) {
	b.out.Problems = append(b.out.Problems, fmt.Errorf(format, args...))
}

func (b *Bridge) nextNumber() uint64 {
	b.number++
	return b.number
}

// Send translates an outgoing message of the local member. A reply answers the incoming RPCs that are waiting for it,
// and a request becomes a new outgoing RPC. Messages that have no equivalent in sofa-jraft are dropped.
func (b *Bridge) Send(now time.Duration, addr string, m *raft.Message) {
	b.now = now
	// Learn the local member's current term from its message. Skip pre-vote requests, which carry a term that the
	// member has not entered yet.
	if v, ok := m.Body.(*message.RequestVote); !ok || !v.Pre {
		b.noteTerm(m.Term)
	}
	switch body := m.Body.(type) {
	case *message.RequestVoteReply:
		b.answerVote(m, body)
	case *message.AppendEntriesReply:
		b.answerAppend(m, body)
	case *message.HeartbeatReply:
		b.answerHeartbeat(m, body)
	case *message.InstallSnapshotReply:
		b.answerInstall(m, body)
	case *message.ReadIndexReply:
		b.answerRead(m, body)
	default:
		b.ask(addr, m)
	}
}

// Tick handles the timeouts of incoming RPCs that have not been answered yet. It must be called at the time that
// [Bridge.Deadline] returns. Additional calls are harmless.
func (b *Bridge) Tick(now time.Duration) {
	b.now = now
	for _, s := range b.served {
		if now >= s.until {
			s.due(b)
		}
	}
	b.dropAnswered()
}

// Deadline returns when the next Tick is needed. It returns false if no open call has a deadline.
func (b *Bridge) Deadline() (at time.Duration, ok bool) {
	for _, s := range b.served {
		if s.until != never && (!ok || s.until < at) {
			at, ok = s.until, true
		}
	}
	return at, ok
}
