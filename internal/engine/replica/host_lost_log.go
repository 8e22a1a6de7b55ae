package replica

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file lists the replicas that have lost their log, and still have a snapshot or a state on disk. Such a replica can't start,
// and its files may be the group's last copy. Once it counts as stored, it has the protections of any replica that does not start:
// it is deleted only after a majority of its group has committed its removal.

// WithoutLog implements notice.Keeper.
func (k keeper) WithoutLog() []raft.GroupID {
	return k.dataDir().GroupsWithoutLog(slices.Concat(k.store.Groups(), k.store.Removed()))
}

// NoteLostLog implements notice.Keeper.
func (k keeper) NoteLostLog(id raft.GroupID) bool {
	before, err := k.claim(id)
	if err != nil {
		return false
	}
	defer k.unclaim(id)
	if before.stored {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.groups[id].stored, k.groups[id].hasLostLog = true, true
	return true
}

// HasLostLog implements notice.Keeper.
func (k keeper) HasLostLog(id raft.GroupID) bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.groups[id] != nil && k.groups[id].hasLostLog
}
