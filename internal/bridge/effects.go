package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ReleaseName is the name of the command that releases a held group, and Release is that command as it is in the log.
const (
	ReleaseName = "\xc1release"
	Release     = "\xc1t\x01\x00\x00\x08" + ReleaseName
)

// HeldWarning is the kind of the warning that a held group has in its verdict.
const HeldWarning = "held"

// Holdable is a state machine whose group may be held, so that it has no side effects.
type Holdable interface {
	// Held reports whether the state that this member has applied is held.
	Held() bool
}

// RestoreNoter is a state machine that wants to know raft.SnapshotMeta.Restored.
type RestoreNoter interface {
	// NotesRestore reports whether a restore in a group with this configuration is recorded. The answer must depend on
	// nothing else, because it is asked again whenever the restore is replayed.
	NotesRestore(c raft.Configuration) bool
}

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// DeletionPatience is how long the deletion of a group waits for its deliveries at most.
const DeletionPatience = time.Minute

// Delivering is a state machine that may deliver events. Only AwaitDeliveries waits for anything.
type Delivering interface {
	// MayDeliver reports whether the program has a feed, or the applied state has recorded a delivery. A feed is enough,
	// because another member's program may have a delivery for it.
	MayDeliver() bool
	// Undelivered returns how many events wait in the state that this member has applied. An event counts once for each
	// delivery that has yet to send it, even if only the state knows that delivery, and this member's program does not.
	Undelivered() uint64
	// AwaitDeliveries returns an empty text once no event waits in that state. If the group is held, or ctx ends first,
	// the text says how many do, and what to do about it. discard names the means to delete a group with its events.
	AwaitDeliveries(ctx context.Context, discard string) (waiting string)
	// RefuseCommands has the member refuse all commands that could append events, until reopen is called.
	RefuseCommands() (reopen func())
}
