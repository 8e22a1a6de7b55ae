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
	ID       uint64 // as given to [Bridge.Serve]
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

// Bridge translates for one member. It is not safe for concurrent use.
type Bridge struct {
	o    Options
	self string // this member, in sofa-jraft's notation
	now  time.Duration
	term raft.Term // the highest term seen in this member's messages

	// leadTerm is the latest term with a known leader, and leader is that leader. received is the index of the last
	// entry from that leader that was passed on to this member.
	leadTerm raft.Term
	leader   raft.PeerID
	received raft.Index
	// synced is true once an AppendEntries from the current leader, other than a heartbeat, has been delivered to the
	// local member. Until then, Bridge.received is meaningless.
	synced bool

	number uint64 // the number of the last call, in either direction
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

// Send translates a message from this member, either into responses to open calls or into a new call. It drops
// messages that have no equivalent in sofa-jraft.
func (b *Bridge) Send(now time.Duration, addr string, m *raft.Message) {
	b.now = now
	// A pre-vote carries the next term, which the member has not entered yet.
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

// Tick handles the open calls whose deadlines have passed. It must be called at [Bridge.Deadline], and may be called
// at any time.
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
