package metadata

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Settings describe a member and its state machine.
type Settings struct {
	// Version is the version of the state machine; see version.go.
	Version uint32
	// LeastVersion is a version that every member is known to support without having reported it. It is at most Version.
	LeastVersion uint32
	// Labels are key-value pairs that describe this member. The caller must validate them, and must not modify the map
	// afterwards.
	Labels map[string]string
	// VerifyInterval is the time between comparisons of the members' states. If it is 0, they are compared only on
	// request.
	VerifyInterval time.Duration
	// Schema, if set, describes the commands that the state machine can decode; see schema_news.go.
	Schema string
	// ShortSchema is reported in place of a Schema that is too large for the configuration.
	ShortSchema string
	// CheckProgram, if set, returns an error if the state machine must apply no entries while conf is the newest
	// configuration; see program_conflict.go. It must be pure.
	CheckProgram func(conf *raft.Configuration) error
	// CheckCommand returns an error if a state machine with the given Schema could not apply cmd at the given
	// version. It must be pure, and is set together with Schema.
	CheckCommand func(cmd []byte, schema string, version uint32) error
}

// State is what a member remembers about its own metadata. It survives a change of role.
type State struct {
	Own
	divergence divergence
	program    programCheck
	// arrivedAt is the commit index at which this member first caught up after startup, or 0; see [State.HasArrived].
	arrivedAt raft.Index
}

// Reporting records what a member has sent to its current leader. A change of role or leader resets it.
type Reporting struct {
	// dueAt is the earliest time at which the member sends its metadata again.
	dueAt time.Duration
	// hasSentSchema is set once the member has offered its schema to this leader.
	hasSentSchema bool
}

// Peer is what a follower has reported to this leader.
type Peer struct {
	// report is the follower's latest report, or nil.
	report *message.Report
	// schema is the follower's schema. The leader keeps it only until a configuration entry records it.
	schema string
}

// Member is the member in which a [View] runs.
type Member interface {
	// Follower returns the follower with index i among those to which this member sends its log. Past the last follower, the
	// record is nil.
	Follower(i int) (raft.PeerID, *Peer)
	// HasHeard reports whether a peer has sent a message recently.
	HasHeard(id raft.PeerID) bool
	// Send sends a message in the current term.
	Send(to raft.PeerID, body raft.Body)
}

// View is a member's metadata together with that member at one moment. It must not be stored. Its facts are copies, which stay
// valid because no method of [Member] changes them.
type View struct {
	State     *State
	Reporting *Reporting
	Settings  *Settings
	Log       *raftlog.Log
	Member    Member

	Now time.Duration
	// Leader is the leader that the member knows, or "".
	Leader raft.PeerID
	// WasCurrent is set once the member has caught up with a leader since its start.
	WasCurrent bool
	// MaxBytes is the result of [MaxBytes].
	MaxBytes int
	// Interval is the shortest time between two reports, and between two reviews.
	Interval time.Duration

	// Leadership is zero unless the member leads.
	Leadership
}

// Leadership has the facts that only a leader needs.
type Leadership struct {
	Review *Review
	// Round is the latest heartbeat round.
	Round uint64
	// IsNew is set during the first election timeout of the leadership, in which followers may not have answered yet.
	IsNew bool
	// Lifetime is how long a report counts, and Patience is the shortest wait for the digests of a minority.
	Lifetime, Patience time.Duration
}

func (v *View) id() raft.PeerID { return v.State.self.ID }

func (v *View) leads() bool { return v.Review != nil }

// followers yields the record of each peer to which this member sends its log.
func (v *View) followers(yield func(raft.PeerID, *Peer) bool) {
	for i := 0; ; i++ {
		if id, p := v.Member.Follower(i); p == nil || !yield(id, p) {
			return
		}
	}
}

// follower returns the record of a peer, or nil if this member does not send it the log.
func (v *View) follower(wanted raft.PeerID) *Peer {
	for id, p := range v.followers {
		if id == wanted {
			return p
		}
	}
	return nil
}

func (v *View) anyFollower(is func(raft.PeerID, *Peer) bool) bool {
	for id, p := range v.followers {
		if is(id, p) {
			return true
		}
	}
	return false
}
