package core

import (
	"bytes"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file defines [Output], which lists everything that the core can ask its caller to do, and the types that it
// uses. [Proposal] is an input, but is defined here next to its result.

// Proposal is a command that a user of this member wants in the log.
type Proposal struct {
	// ID is chosen by the caller, and must be unique among undecided proposals.
	ID uint64
	// Data is the command. The core copies up to [MaxCopiedBytes]. A larger slice becomes the data of the entry, and so must never change.
	Data []byte
	// ExpectTerm, if nonzero, is the only term in which the command may be appended.
	ExpectTerm raft.Term
	// NoForward makes the proposal fail unless this member is the leader.
	NoForward bool
	// Kind is the kind of entry to append; see [message.Command].
	Kind raft.EntryKind
	// WaitForRoom changes what happens when MaxPendingBytes is reached: this proposal and all later ones wait, instead
	// of failing with [raft.ErrBusy]. The caller can't check the limit itself, because forwarded commands count
	// against it too.
	WaitForRoom bool
	// Ordered makes the proposal wait for the successor during a leadership transfer, in its place among this member's
	// proposals. Their IDs must increase. It can't be combined with NoForward. See transfer_commands.go.
	Ordered bool
	// Version is the state machine version that the command needs.
	Version uint32
	// NeedsTrial makes a follower refuse the command with [message.ErrNoTrial], unless its leader tries commands.
	NeedsTrial bool
	// Retries lets the leader refuse the command with [message.ErrOverloaded], because the caller then proposes it again.
	Retries bool
}

// MaxCopiedBytes is the size of the largest [Proposal.Data] that the core copies. Such commands share one allocation, which
// costs less than one for each.
const MaxCopiedBytes = 1 << 10

// lastingData returns the proposal's command in memory that the core may keep.
func (p *Proposal) lastingData() []byte {
	if len(p.Data) > MaxCopiedBytes {
		return p.Data
	}
	return bytes.Clone(p.Data)
}

// command returns the proposal's command in a form that the core may keep.
func (p *Proposal) command() message.Command {
	return message.Command{Data: p.lastingData(), ExpectTerm: p.ExpectTerm, Kind: p.Kind}
}

// Placed reports where a proposal was appended or, if Err is set, why it was not. The command is not committed yet:
// it is known to be committed when an entry with this exact LogID is applied.
type Placed struct {
	ID  uint64
	At  raft.LogID
	Err error
	// Unknown is set with Err if a leader that is now unreachable may have appended the command.
	Unknown bool
}

// ReadReady says that a read may be served once the state machine has applied Index. If Err is set, the read has
// failed, and is safe to retry.
type ReadReady struct {
	ID    uint64
	Index raft.Index
	Err   error
}

// Fetch asks the caller to read entries Lo to Hi, which are no longer in memory. They are for Peer or, if Peer is
// empty, for the local state machine. The caller answers with [Core.Fetched] or [Core.FetchFailed]. Each peer has at
// most one outstanding fetch.
type Fetch struct {
	Peer     raft.PeerID
	Lo, Hi   raft.Index
	MaxBytes int
}

// Install asks the caller to fetch, verify and publish another member's snapshot. The zero Install aborts the install
// in progress.
type Install struct {
	From raft.PeerID
	Addr string
	Meta raft.SnapshotMeta
}

// Readable holds the state that a member needs to serve lease reads and bounded-staleness reads without sending a
// message.
type Readable struct {
	// LeaseEnd is the time before which no other member can lead, or 0 without a lease. Until then, every
	// acknowledged write is in the log at or below Committed.
	LeaseEnd  time.Duration
	Committed raft.Index
	Fresh     Fresh
	// WallOffset is the expected difference between the wall clock and the monotonic clock. It detects a suspended
	// machine: if the actual difference is off by more than ClockTolerance, the other fields are invalid.
	WallOffset int64
}

// Role is a member's Raft state, such as follower or leader (§5.1).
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

// Situation is the role, term and leader, which callers watch for changes.
type Situation struct {
	Role   Role
	Term   raft.Term
	Leader raft.PeerID // empty if unknown
}

// Output lists the work that the caller must carry out. The next Take reuses the slices, but not the memory that
// their elements point to.
type Output struct {
	// Write must be stored and then reported with [Core.Written]. There is nothing to write if its Seq is 0.
	Write    logmanager.Write
	Messages []raft.Message
	// Apply holds the next committed entries. The caller reports progress with [Core.Applied]. Of a gap in the log, it
	// holds only the last entry.
	Apply []raft.Entry
	// Trial, if not nil, asks the state machine to try commands, once it has applied the entries of this output and of
	// all earlier ones. The caller answers with [Core.Tried].
	Trial   *message.Trial
	Fetches []Fetch
	// Install, if not nil, asks the caller to install another member's snapshot, and cancels any install in progress.
	// The caller reports the result with [Core.Installed].
	Install *Install
	// Restore is a snapshot to load into the state machine after the entries in Apply. The caller then calls
	// [Core.Applied].
	Restore *raft.SnapshotMeta
	// Save asks for a new snapshot that a follower can install.
	Save bool
	// MakeRoom asks for a snapshot because the disk has just become full, so that old entries can be compacted.
	MakeRoom bool
	// SaveForGap asks for a snapshot of everything that is applied, at full speed; see index_skip.go. It may contain only
	// metadata.
	SaveForGap bool
	// Skip, unless it is zero, asks for a full snapshot of the applied state that has Skip as its last entry; see
	// index_skip_joint.go. The caller reports the result with [Core.Installed]. If it can't tell whether the snapshot is
	// durable, it must stop the member instead.
	Skip raft.LogID

	Placed    []Placed
	Reads     []ReadReady
	Changes   []Changed
	Transfers []Transferred

	Situation Situation
	// SituationChanged is set if Situation has changed since the last Take.
	SituationChanged bool
	// Cause is why this member's leadership ended, if it did.
	Cause     error
	Committed raft.Index

	// Readable lets other goroutines serve lease reads and stale reads without calling the core. Publish it before
	// handling the rest of the output. Otherwise they could still use an old lease after a message has let another
	// member lead.
	Readable Readable

	// OutcomeUnknown, if nonzero, tells the caller to stop waiting for uncommitted commands of terms up to this one.
	// This member may never learn their outcome.
	OutcomeUnknown raft.Term
}
