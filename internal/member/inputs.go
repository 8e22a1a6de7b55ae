package member

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Inputs collects the events that have arrived for a member since its event loop last ran. The host must bound the
// length of the slices.
type Inputs[C Proposer] struct {
	Storage
	Operator
	Messages []raft.Message
	Streams  []StreamEvent // filled by AddStreamEvent
	Commands []C
	Tried    []message.Tried
	Admin    []AdminInput
	Reads    []*Read
	// Shed asks the member to compact its log, because the shared log needs the space.
	Shed bool
	// ShedTo is like Shed, but spares the entries after that index. It removes entries that are too old.
	ShedTo raft.Index

	// proposals is a reusable buffer for the argument of core.Propose.
	proposals []core.Proposal
}

// Storage collects the results of log and snapshot I/O until the member's event loop next runs. Slice fields accumulate
// results. Every other field holds only the newest result, or zero if there is none.
type Storage struct {
	// Written is the sequence number of the latest durable log write.
	Written uint64
	Fetched []Fetched
	// Saved is the newest snapshot that this member has finished writing. Set it with AddSaved.
	Saved      raft.SnapshotMeta
	Installing InstallProgress
	Installed  []InstallEnd
}

// AddSaved records that this member has finished writing a snapshot.
func (s *Storage) AddSaved(meta raft.SnapshotMeta) {
	if meta.Last.Index >= s.Saved.Last.Index {
		s.Saved = meta
	}
}

// Levels holds a member's gauge-like inputs, such as free disk space. They are passed to every call of [Member.Feed].
type Levels struct {
	// Room is the free space for the log, in bytes. It must account for every write that the host reports as durable,
	// so the host must first read the write progress (Storage.Written), and then the free space.
	Room int64
	// AppliedTime is the latest timestamp that the state machine has seen.
	AppliedTime time.Time
	// Progress is a counter that grows while the state machine advances in a long task, such as reading a backup.
	Progress uint64
	// Trials counts the calls of [apply.Applier].TrialExecutes. It must include the trials whose verdicts are in the inputs.
	Trials uint64
	// TrialAbandoned is set while a command runs on trial for which no caller waits.
	TrialAbandoned bool
	// Saving is set while the state is being written to a snapshot.
	Saving bool
	// SaveWaits is set, together with Saving, while the snapshot waits for the state machine to finish a batch.
	SaveWaits bool
	// Unsaved is set while a snapshot is being taken, and after a failed attempt.
	Unsaved bool
	// SaveFails is the result of [SaveSchedule.Fails]. A host also sets it while a snapshot hangs.
	SaveFails bool
	// WantsTenure is set if the application has leader-only work, and so needs to know when this member is the
	// exclusive leader ([Tenure]).
	WantsTenure bool
	// Working is set while the application is running a task that only the leader may run (see [Tenure]).
	Working   bool
	Verifying Verifying
	// WithheldVersions keeps the group from adopting this many of the application's newest versions, so that the
	// program can still be rolled back. See [core.Core.WithholdVersions].
	WithheldVersions uint32
}

// Verifying holds the inputs for the consistency check that compares the states of the members.
type Verifying struct {
	// After, if nonzero, asks the members to compare hashes of their states at some higher log index.
	After raft.Index
	// Digest is the newest digest of this member's state. See [apply.Applier].Compare.
	Digest message.Digest
	// Paced is set if the process limits how many groups compare their replicas' states at once. Starting a comparison
	// then requires Permits > 0.
	Paced   bool
	Permits int
}

// UnlimitedRoom is the value of Levels.Room for a log without a known space limit.
const UnlimitedRoom = math.MaxInt64

// Proposer is a client's command that is queued in [Inputs], waiting to be proposed to the Raft core.
type Proposer interface {
	Command
	// Proposal is called once, just before the command is proposed. The member fills in the ID. Proposal returns false
	// if the caller has stopped waiting, and the command is then refused.
	Proposal(now time.Duration) (core.Proposal, bool)
}

// Fetched holds the log entries that were read from disk for a [core.Fetch].
type Fetched struct {
	core.Fetch
	Entries []raft.Entry
	Err     error
}

// InstallProgress reports how many bytes of a snapshot have arrived.
type InstallProgress struct {
	Last  raft.LogID // identifies the snapshot
	Bytes int64
}

// InstallEnd reports that a snapshot was received completely, or that its source no longer has it.
type InstallEnd struct {
	Meta raft.SnapshotMeta
	// Reader reads the downloaded snapshot, and prevents its deletion while open. It is nil if the sender no longer had
	// the snapshot.
	Reader snapshot.Reader
}

// AdminInput is a request for the [AdminServer], or the withdrawal of an earlier one.
type AdminInput struct {
	Request AdminRequest
	Caller  AdminCaller
	// Withdrawn is the reason why the request is withdrawn. It is nil for a new request.
	Withdrawn error
}

// StreamEvent is a notification from the transport about the stream to or from a peer.
type StreamEvent struct {
	// after orders this connection event relative to the queued Raft messages: it is the length that Inputs.Messages
	// had when the event occurred.
	after int
	input StreamInput
	peer  raft.PeerID
}

// StreamInput says what happened to the connection in a [StreamEvent].
type StreamInput uint8

// These are the events that the transport reports about its connection to a peer. See [core.Core.StreamBroken],
// [core.Core.StreamReset] and [core.Core.Delivering].
const (
	StreamBroken StreamInput = iota
	StreamReset
	Delivering
)

// AddStreamEvent records a stream event, ordered after the messages that are already in the inputs.
func (in *Inputs[C]) AddStreamEvent(input StreamInput, peer raft.PeerID) {
	in.Streams = append(in.Streams, StreamEvent{len(in.Messages), input, peer})
}

// emptied zeroes and truncates list, so that its array can be reused.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}
