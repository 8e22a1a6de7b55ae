package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ReleaseName names the command that resumes the application's background work after "raftctl restore --hold" has
// paused it. Release is the encoded command.
const (
	ReleaseName = "\xc1release"
	Release     = "\xc1t\x01\x00\x00\x08" + ReleaseName
)

// HeldWarning identifies the health warning that a restore has paused the application's background work (raftctl's
// --hold).
const HeldWarning = "held"

// Holdable is a state machine that can be restored from a backup with its timers and other background work paused.
type Holdable interface {
	// Held reports whether the application's timers, outgoing events and background work are paused in this member's
	// applied state.
	Held() bool
}

// RestoreNoter is a state machine that needs the log index at which a backup was last restored. The member records that
// index in raft.SnapshotMeta.Restored.
type RestoreNoter interface {
	// NotesRestore reports whether snapshots should record the log index at which a backup was restored. The result
	// must depend only on c, so that log replay is deterministic.
	NotesRestore(c raft.Configuration) bool
}

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// DeletionPatience limits how long deleting a group waits for typed.Feed events to reach their consumers.
const DeletionPatience = time.Minute

// Delivering is a state machine that can send events to external consumers. Code that deletes a group uses this
// interface to wait until all events are sent. Only AwaitDeliveries blocks.
type Delivering interface {
	// MayDeliver reports whether the state lists an event consumer, or the application has a typed.Feed. Even a feed
	// without consumers counts, because another member's binary may register one.
	MayDeliver() bool
	// Undelivered returns the number of unsent typed.Feed events in this member's state, summed over all consumers.
	// Consumers that this binary has not registered count too.
	Undelivered() uint64
	// AwaitDeliveries waits until all typed.Feed events have reached their consumers, and returns "". If sending is
	// paused or ctx ends first, it returns an error message for the operator. The message includes the string argument,
	// a hint on how to delete the group anyway.
	AwaitDeliveries(ctx context.Context, discard string) (waiting string)
	// RefuseCommands makes the member reject application commands until reopen is called, so that the backlog of unsent
	// events can't grow.
	RefuseCommands() (reopen func())
}
