package notice

import (
	"context"

	"github.com/jraft-go/jraft/raft"
)

// Keeper is what package admin needs of a node.Host, beyond what applications may call.
type Keeper interface {
	// Board returns the drain and deletion records that the Host has stored.
	Board() Board
	// Post durably merges b into the Host's board, and deletes the replicas of deleted groups. It waits only briefly
	// for those deletions.
	Post(ctx context.Context, b Board) error
	// MaxGroups returns HostOptions.MaxGroups.
	MaxGroups() int
	// Changes returns a number that rises when a replica is started, ends or is removed, and with
	// each of its events other than a snapshot. It looks at no group, so it may be polled.
	Changes() uint64
	// Life returns the life ID of a stored replica, or 0 if it is not known without reading a snapshot.
	Life(g raft.GroupID) uint64
	// Trace returns the life ID of a stored replica, or else of a replica that has moved away. life is 0 if the replica
	// has no life ID. Until Trace returns, a stopped replica of g can't be started.
	Trace(g raft.GroupID) (life uint64, found bool)
	// Expect records the life ID of the group that a new replica is started for. The Host uses that value until the
	// replica has learned its life ID from the group.
	Expect(g raft.GroupID, life uint64)
	// Succeeds reports whether the replica belongs to a newer group than the deleted one with this name and life ID.
	Succeeds(g raft.GroupID, life uint64) bool
	// Restored returns how many bytes of installed snapshots a replica's state machine has read.
	Restored(g raft.GroupID) int64
	// Copied returns how many bytes of snapshots the Host has received, for all groups.
	Copied() int64
	// OnDeletion sets a function that is called after a deletion record has removed a replica, before its name can be
	// reused.
	OnDeletion(f func(raft.GroupID) error)
}

// Handle gives package admin the Keeper of a Host without adding to the Host's API. node.Host embeds a Handle, which
// has no exported methods.
type Handle struct{ held Keeper }

func (h Handle) keeper() Keeper { return h.held }

// Holder is whatever embeds a [Handle].
type Holder interface{ keeper() Keeper }

// Wrap returns the Handle of a Keeper.
func Wrap(k Keeper) Handle { return Handle{k} }

// Unwrap undoes [Wrap].
func Unwrap(h Holder) Keeper { return h.keeper() }
