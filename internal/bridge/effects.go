package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ReleaseName is the name of the command that resumes a group's side effects, such as alarms, after a restore has
// suspended them. Release is the encoding of that command in the log.
const (
	ReleaseName = "\xc1release"
	Release     = "\xc1t\x01\x00\x00\x08" + ReleaseName
)

// HeldWarning identifies the health warning for a group that was restored with its side effects, such as alarms and
// event delivery, suspended.
const HeldWarning = "held"

// Holdable is a state machine whose side effects, such as alarms and event delivery, can be suspended when a backup is
// restored.
type Holdable interface {
	// Held reports whether the group's alarms, event delivery and background work are suspended, according to this
	// member's applied state.
	Held() bool
}

// RestoreNoter is a state machine that needs the log index at which a backup was last restored. The member records that
// index in raft.SnapshotMeta.Restored.
type RestoreNoter interface {
	// NotesRestore is called when a backup is restored. It reports whether the member should save the log index of the
	// restore in its snapshot metadata. The result must depend only on the group's configuration c, so that replaying
	// the log gives the same answer.
	NotesRestore(c raft.Configuration) bool
}

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// DeletionPatience is the longest that the deletion of a group waits for its events to be delivered.
const DeletionPatience = time.Minute

// Delivering is a state machine that can send events to external consumers. Code that deletes a group uses this
// interface to wait until all events are sent. Only AwaitDeliveries blocks.
type Delivering interface {
	// MayDeliver reports whether the group may have events to send to consumers. It returns true if the replicated
	// state lists a consumer, or if the application has any typed.Feed. A feed counts even if this binary has no
	// consumer for it, because another member's binary may have one.
	MayDeliver() bool
	// Undelivered returns the number of unsent events in this member's state. An event counts once for each consumer
	// that has yet to receive it. That includes consumers that only another release of the application has registered.
	Undelivered() uint64
	// AwaitDeliveries is called before a group is deleted. It waits until all events have been sent to their consumers,
	// and returns "". If delivery is suspended or ctx ends first, it returns a message for the operator with the number
	// of unsent events. That message includes the last argument, which explains how to force the deletion.
	AwaitDeliveries(ctx context.Context, discard string) (waiting string)
	// RefuseCommands makes the member reject the application's commands until reopen is called, so that no new events
	// are appended.
	RefuseCommands() (reopen func())
}
