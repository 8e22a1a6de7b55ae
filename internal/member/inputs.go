package member

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Inputs is what has happened to a member since its last turn. The host bounds the lists.
type Inputs[C Proposer] struct {
	Storage
	Operator
	Messages []raft.Message
	Streams  []StreamEvent // see AddStreamEvent
	Commands []C
	Admin    []AdminInput
	Reads    []*Read
	Shed     bool // the shared log needs the room that this member's entries take

	proposals []core.Proposal // buffer for one call of core.Propose
}

// Storage is the news from the log and the snapshots. Where only the newest value matters there is
// no list, and zero means no news.
type Storage struct {
	Written    uint64 // the highest write number that is durable
	Fetched    []Fetched
	Saved      raft.SnapshotMeta // see AddSaved
	Installing InstallProgress
	Installed  []InstallEnd
}

// AddSaved records a durable snapshot of the member's own state.
func (s *Storage) AddSaved(meta raft.SnapshotMeta) {
	if meta.Last.Index >= s.Saved.Last.Index {
		s.Saved = meta
	}
}

// Levels are the inputs that have a value at all times.
type Levels struct {
	// Room is the bytes that the log has left. Read it after Storage.Written, or it may be too high.
	Room             int64
	AppliedTime      time.Time // the latest that the state machine has seen
	Saving           bool      // the state is being written to a snapshot
	Unsaved          bool      // see [core.Core.Unsaved]
	WantsTenure      bool      // there is work that needs a [Tenure]
	Working          bool      // some of it is running
	Verifying        Verifying
	WithheldVersions uint32 // see [core.Core.WithholdVersions]
}

// Verifying is a member's part in the comparison of states.
type Verifying struct {
	After  raft.Index     // a caller waits for a comparison at a later index
	Digest message.Digest // the newest one, see [apply.Applier].Compare
	// Paced: the member asks for a comparison only while it has one of its Host's Permits.
	Paced   bool
	Permits int
}

// UnlimitedRoom is the room of a log that knows of no limit.
const UnlimitedRoom = math.MaxInt64

// Proposer is a command that the core has not been given yet.
type Proposer interface {
	Command
	// Proposal is called once, when the member takes the command. The member fills in the id. False:
	// the caller has stopped waiting, so the command is refused.
	Proposal(now time.Duration) (core.Proposal, bool)
}

// Fetched is the answer to a [core.Fetch].
type Fetched struct {
	core.Fetch
	Entries []raft.Entry
	Err     error
}

// InstallProgress is how much of a snapshot was received.
type InstallProgress struct {
	Last  raft.LogID // identifies the snapshot
	Bytes int64
}

// InstallEnd says that a snapshot was received, or is not available.
type InstallEnd struct {
	Meta   raft.SnapshotMeta
	Reader snapshot.Reader // keeps the snapshot from being removed; nil: not available
}

// AdminInput is a request for the [AdminServer], or the withdrawal of an earlier one.
type AdminInput struct {
	Request   AdminRequest
	Caller    AdminCaller
	Withdrawn error // why; nil: this is a request
}

// StreamEvent is what the transport has said of a peer's stream, after some of the messages.
type StreamEvent struct {
	after int // messages
	input StreamInput
	peer  raft.PeerID
}

// StreamInput is a kind of [StreamEvent].
type StreamInput uint8

// The kinds are explained at the methods of [core.Core] with the same names.
const (
	StreamBroken StreamInput = iota
	StreamReset
	Delivering
)

// AddStreamEvent records an event after the messages that came before it.
func (in *Inputs[C]) AddStreamEvent(input StreamInput, peer raft.PeerID) {
	in.Streams = append(in.Streams, StreamEvent{len(in.Messages), input, peer})
}

// emptied returns a list without its elements, for reuse.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}
