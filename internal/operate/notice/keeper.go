package notice

import (
	"context"

	"github.com/jraft-go/jraft/raft"
)

// Keeper gives package admin access to operations of a node.Host that are not part of the public API.
type Keeper interface {
	// Board returns the drain and deletion records that the Host has stored.
	Board() Board
	// Post merges b into the drain and deletion records on the Host's disk. It then removes the local replicas of
	// deleted groups, but waits only briefly for that to finish.
	Post(ctx context.Context, b Board) error
	// MaxGroups returns HostOptions.MaxGroups.
	MaxGroups() int
	// Changes returns a counter that increases whenever a replica starts, stops, is removed, or emits an event other
	// than a snapshot event. Its cost does not depend on the number of groups, so it may be polled.
	Changes() uint64
	// Life returns the life ID of the stored replica of g: the random ID that distinguishes groups of the same name. It
	// returns 0 if finding the ID would require reading a snapshot.
	Life(g raft.GroupID) uint64
	// Trace reports whether the Host stores a replica of g, or had one that has moved away. It also returns the
	// replica's life ID, which distinguishes groups of the same name, or 0 if it has none. A stopped replica of g can't
	// be started while Trace runs.
	Trace(g raft.GroupID) (life uint64, found bool)
	// Expect tells the Host which group a new, empty replica is meant to join. life is the random ID that distinguishes
	// groups named g. The Host uses it until the replica has learned the ID from its group.
	Expect(g raft.GroupID, life uint64)
	// Succeeds reports whether the local replica of g belongs to a new group that reuses the name of a deleted group.
	// The life argument identifies the deleted group.
	Succeeds(g raft.GroupID, life uint64) bool
	// Restored returns how many bytes of installed snapshots a replica's state machine has read.
	Restored(g raft.GroupID) int64
	// Copied returns how many bytes of snapshots the Host has received, for all groups.
	Copied() int64
	// OnDeletion registers f to be called after the Host has removed its replica of a deleted group, and before the
	// group's name can be reused.
	OnDeletion(f func(raft.GroupID) error)
}

// Handle gives package admin the Keeper of a Host without adding to the Host's API. node.Host embeds a Handle, which
// has no exported methods.
type Handle struct{ held Keeper }

func (h Handle) keeper() Keeper { return h.held }

// Holder is implemented by any type that embeds a [Handle], such as node.Host.
type Holder interface{ keeper() Keeper }

// Wrap returns the Handle of a Keeper.
func Wrap(k Keeper) Handle { return Handle{k} }

// Unwrap undoes [Wrap].
func Unwrap(h Holder) Keeper { return h.keeper() }
