package notice

import (
	"context"

	"github.com/jraft-go/jraft/raft"
)

// Keeper is what package admin needs of a node.Host, beyond what applications may call.
type Keeper interface {
	// Board returns the notices that the Host has stored.
	Board() Board
	// Post merges notices into the Host's board, durably, and deletes the replicas that they end. It
	// does not wait long for those.
	Post(ctx context.Context, b Board) error
	// MaxGroups returns HostOptions.MaxGroups.
	MaxGroups() int
	// Changes returns a number that rises when a replica is started, ends or is removed, and with
	// each of its events other than a snapshot. It looks at no group, so it may be polled.
	Changes() uint64
	// Life returns the life of a stored replica, if that is known without reading a snapshot; else 0.
	Life(g raft.GroupID) uint64
	// Trace returns the life of a stored replica, or else of one that has moved away; 0: it has none.
	// Meanwhile a replica that does not run can't be started.
	Trace(g raft.GroupID) (life uint64, found bool)
	// Expect says which life a new replica is started for. It counts until the replica has one.
	Expect(g raft.GroupID, life uint64)
	// Succeeds reports whether a replica belongs to a later group than a deleted life of its name.
	Succeeds(g raft.GroupID, life uint64) bool
	// Restored returns how many bytes of installed snapshots a replica's state machine has read.
	Restored(g raft.GroupID) int64
	// Copied returns how many bytes of snapshots the Host has received, for all groups.
	Copied() int64
	// OnDeletion sets what is called after a notice has deleted a replica, before the name is free.
	OnDeletion(f func(raft.GroupID) error)
}

// Handle gives package admin the Keeper of a Host without adding to the Host's API. The Host embeds
// it, and it has no exported method.
type Handle struct{ held Keeper }

func (h Handle) keeper() Keeper { return h.held }

// Holder is whatever embeds a [Handle].
type Holder interface{ keeper() Keeper }

// Wrap returns the Handle of a Keeper.
func Wrap(k Keeper) Handle { return Handle{k} }

// Unwrap undoes [Wrap].
func Unwrap(h Holder) Keeper { return h.keeper() }
