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
	// Held reports whether side effects are on hold in the state that this member has applied.
	Held() bool
}

// RestoreNoter is a state machine that needs the log index at which a backup was last restored. The member records that
// index in raft.SnapshotMeta.Restored.
type RestoreNoter interface {
	// NotesRestore reports whether the member should record the log index at which a backup is restored, given the
	// group's configuration c. The result must depend only on c, so that replaying the log gives the same answer.
	NotesRestore(c raft.Configuration) bool
}

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// DeletionPatience is the longest that the deletion of a group waits for its events to be delivered.
const DeletionPatience = time.Minute

// Delivering is a state machine that may deliver events. Only AwaitDeliveries blocks.
type Delivering interface {
	// MayDeliver reports whether the group may have events to send to consumers. That is so if the state records a
	// consumer's progress, or if this program has any typed.Feed. Even a feed without consumers counts, because another
	// member's release may have registered some.
	MayDeliver() bool
	// Undelivered returns the number of unsent events in this member's state. An event counts once for each consumer
	// that has yet to receive it. That includes consumers that only another release of the application has registered.
	Undelivered() uint64
	// AwaitDeliveries waits until all events in the applied state are delivered, and returns "". If delivery is
	// suspended or ctx ends first, it returns a message for the operator with the number of remaining events. The
	// argument discard is a text for that message, which explains how to delete the group anyway.
	AwaitDeliveries(ctx context.Context, discard string) (waiting string)
	// RefuseCommands makes the member reject the application's commands until reopen is called, so that no new events
	// are appended.
	RefuseCommands() (reopen func())
}
