package core

import (
	"time"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file has [Output], which is all that a member can ask its owner for, and the types in it. A
// [Proposal] is an input, and stands here beside its answer.

// Proposal is a command that a user of this member wants in the log.
type Proposal struct {
	ID         uint64         // chosen by the caller, unique while the proposal is undecided
	Data       []byte         // not kept
	ExpectTerm raft.Term      // append it in this term only; 0: in any
	NoForward  bool           // fail unless this member leads
	Kind       raft.EntryKind // of the entry, see [message.Command]
	// WaitForRoom delays it, and all after it, instead of refusing it with [raft.ErrBusy]. The host
	// can't tell whether there is room: followers use it, too.
	WaitForRoom bool
	Version     uint32 // of the state machine that it needs
}

// Placed says where in the log a proposal is or, with Err, that it was not appended. A placed
// command is not committed yet: it is when the entry with this very LogID is applied.
type Placed struct {
	ID  uint64
	At  raft.LogID
	Err error
	// Unknown goes with Err: the command may have been appended, by a leader that is no longer heard.
	Unknown bool
}

// ReadReady answers a read: the state machine may be read once it has applied Index. With Err the
// read was not served; it is safe to ask again.
type ReadReady struct {
	ID    uint64
	Index raft.Index
	Err   error
}

// Fetch asks for entries Lo to Hi, which are no longer in memory, on behalf of a peer (empty: to
// apply them here). It is answered with [Core.Fetched] or [Core.FetchFailed]. There is at most one
// unanswered fetch for each peer.
type Fetch struct {
	Peer     raft.PeerID
	Lo, Hi   raft.Index
	MaxBytes int
}

// Install asks for a snapshot of another member: fetch it, verify it and publish it. The zero
// Install aborts the one in progress, which is no longer needed.
type Install struct {
	From raft.PeerID
	Addr string // where it is reached
	Meta raft.SnapshotMeta
}

// Readable says which reads a member can serve without asking anybody.
type Readable struct {
	// LeaseEnd is the time before which no other member can lead; 0: there is no lease. Until then
	// everything that was acknowledged is in the log up to Committed.
	LeaseEnd  time.Duration
	Committed raft.Index
	Fresh     Fresh
	// WallOffset is how far the wall clock was ahead when the clocks last agreed. If it is not within
	// ClockTolerance of that any longer, the machine was suspended, and none of this holds.
	WallOffset int64
}

// Role is what a member currently is (§5.1).
type Role uint8

// The roles. A Learner is a member without a vote, or a process that is in no configuration.
const (
	Follower Role = iota
	PreCandidate
	Candidate
	Leader
	Learner
)

// String returns the role in lower case.
func (r Role) String() string {
	return [...]string{"follower", "precandidate", "candidate", "leader", "learner"}[r]
}

// Situation is the part of the state that others watch for changes.
type Situation struct {
	Role   Role
	Term   raft.Term
	Leader raft.PeerID // empty: not known
}

// Output is what must be done. The next Take reuses the slices, but not the memory of their
// elements.
type Output struct {
	Write    logmanager.Write // Seq 0: nothing to write; else answered with Written(Seq)
	Messages []raft.Message
	Apply    []raft.Entry // the next committed entries; answered with Applied
	Fetches  []Fetch
	Install  *Install           // instead of any before; answered with Installed
	Restore  *raft.SnapshotMeta // after Apply: replace the state by this one; answered with Applied
	Save     bool               // take a snapshot that a follower can install: it needs another one
	MakeRoom bool               // the disk is full now: take a snapshot, which lets old entries go

	Placed    []Placed
	Reads     []ReadReady
	Changes   []Changed
	Transfers []Transferred

	Situation        Situation
	SituationChanged bool       // since the last Take
	Cause            error      // why leadership ended, if it did
	Committed        raft.Index // the commit index

	// Readable is for reads that don't ask the core. It must be published before anything else is
	// carried out: a message of this very output may let another member lead.
	Readable Readable

	// OutcomeUnknown: of commands that were placed in this or an earlier term, above Committed, this
	// member may never learn whether they are committed. 0: there are none.
	OutcomeUnknown raft.Term
}
