package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// A held group runs no side effects until it is released. ReleaseName is the name of the command that releases it, and
// Release is the encoding of that command in the log.
const (
	ReleaseName = "\xc1release"
	Release     = "\xc1t\x01\x00\x00\x08" + ReleaseName
)

// HeldWarning is the kind of the health warning for a group whose side effects are on hold.
const HeldWarning = "held"

// Holdable is a state machine whose side effects can be put on hold.
type Holdable interface {
	// Held reports whether side effects are on hold in the state that this member has applied.
	Held() bool
}

// RestoreNoter is a state machine that needs the log index at which a backup was last restored. The member records that
// index in raft.SnapshotMeta.Restored.
type RestoreNoter interface {
	// NotesRestore reports whether a restore in a group with this configuration is recorded. The result must depend
	// only on c, because the method is called again whenever the restore is replayed.
	NotesRestore(c raft.Configuration) bool
}

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// DeletionPatience is the longest that the deletion of a group waits for its events to be delivered.
const DeletionPatience = time.Minute

// Delivering is a state machine that may deliver events. Only AwaitDeliveries blocks.
type Delivering interface {
	// MayDeliver reports whether the group may have events to deliver: this program has registered a typed.Feed, or the
	// applied state records a delivery's progress. A feed without deliveries counts, because another member may run a
	// program that delivers its events.
	MayDeliver() bool
	// Undelivered returns how many events wait in the state that this member has applied. An event counts once for each
	// delivery that has yet to send it, even if only the state knows that delivery, and this member's program does not.
	Undelivered() uint64
	// AwaitDeliveries returns "" once all events in the applied state are delivered. If deliveries are on hold, or ctx
	// ends first, it returns a message that says how many events remain, and what to do. The message includes discard,
	// which says how to delete a group together with its events.
	AwaitDeliveries(ctx context.Context, discard string) (waiting string)
	// RefuseCommands makes the member reject all commands that could append events, until reopen is called.
	RefuseCommands() (reopen func())
}
