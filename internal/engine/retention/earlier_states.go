package retention

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// EarlierStates decides which earlier versions of a state on disk a member keeps. They stand for the snapshots that a member in
// memory would have, so that both reach equally far back. The zero value has no states.
//
// After each snapshot, and periodically, the member calls [EarlierStates.Observe], and adds a state if one is due. Then it calls
// [EarlierStates.Useful], and removes the other states. It reports the outcomes to the methods whose names begin with "Note".
type EarlierStates struct {
	// list is sorted, oldest first. Its elements are never overwritten, so other goroutines may read a slice that was returned.
	list []raft.SnapshotMeta
	// appliedBytes is the size of the entries from the member's start to the newest state.
	appliedBytes int64
	// peakBytes is the store's largest size since the newest state. With the present size, a large deletion would hasten the
	// removal of the states that can undo it.
	peakBytes int64
	// isFailing is set if a file operation has failed since the newest state was added.
	isFailing bool
	// isTidy is set if the directory is known to have nothing but the states in the list.
	isTidy bool
	// isSnapshotHastened is set if the Host has asked for the next snapshot before it was due.
	isSnapshotHastened bool
}

// List returns the states, oldest first. The caller must not change the slice.
func (e *EarlierStates) List() []raft.SnapshotMeta { return e.list }

// SetList takes the states that a starting member has found, oldest first, or nil if the directory is no longer the member's.
func (e *EarlierStates) SetList(list []raft.SnapshotMeta) { e.list = list }

// StateFacts describes a member whose state is on disk.
type StateFacts struct {
	Disk Disk
	// Taken is the snapshot that was just taken. It is zero in a periodic check.
	Taken raft.SnapshotMeta
	// AppliedBytes is the size of the entries from the member's start to Taken.
	AppliedBytes int64
	// ArchiveContinues reports whether the member has all entries after a state, and goes on archiving them.
	ArchiveContinues func(state *raft.SnapshotMeta) bool
}

// Observe records the facts, and reports whether the state of the snapshot that was just taken should become an earlier state.
func (e *EarlierStates) Observe(f StateFacts) (isDue bool) {
	e.peakBytes = max(e.peakBytes, f.Disk.StateBytes)
	isDue = f.Taken.Mark && !f.Disk.IsFull && e.isDue(&f)
	if f.Taken.Last.Index > 0 {
		e.isSnapshotHastened, e.isTidy = false, false
	}
	return isDue
}

// isDue reports whether a member in memory would have taken a snapshot since the newest earlier state. The snapshots of a
// member on disk are cheap, so they don't become rarer as its state grows.
func (e *EarlierStates) isDue(f *StateFacts) bool {
	if len(e.list) == 0 {
		return true
	}
	newest := &e.list[len(e.list)-1]
	switch {
	case f.Taken.Last.Index <= newest.Last.Index:
		return false
	// Without an archive, the log leads only from the kept snapshots.
	case !f.ArchiveContinues(newest):
		return true
	}
	logged, elapsed := f.AppliedBytes-e.appliedBytes, f.Taken.Time.Sub(newest.Time)
	return member.OutweighsState(logged, elapsed, e.peakBytes) && (!e.isSnapshotHastened || member.ReachesLowerBounds(logged, elapsed))
}

// Useful returns the newest keep states, unless they have expired, or all of the member's kept snapshots are full ones, which
// take their place. needsCleanup is set if the directory may have anything else.
func (e *EarlierStates) Useful(now time.Time, l Lifetime, snapshots []raft.SnapshotMeta, keep int) (list []raft.SnapshotMeta, needsCleanup bool) {
	if slices.ContainsFunc(snapshots, func(s raft.SnapshotMeta) bool { return s.Mark }) {
		list = e.list
	}
	for l > 0 && len(list) > 0 && now.Sub(list[0].Time) > l.earlierState() {
		list = list[1:]
	}
	list = list[max(len(list)-keep, 0):]
	return list, !e.isTidy || len(list) < len(e.list)
}

// Without returns the states that stay if the one with the given last entry is evicted, and whether there is such a state.
func (e *EarlierStates) Without(last raft.LogID) (list []raft.SnapshotMeta, found bool) {
	list = slices.DeleteFunc(slices.Clone(e.list), func(s raft.SnapshotMeta) bool { return s.Last == last })
	return list, len(list) < len(e.list)
}

// NoteAdded records that the member has linked the state that was due. The arguments are those of [StateFacts].
func (e *EarlierStates) NoteAdded(taken raft.SnapshotMeta, appliedBytes int64) {
	*e = EarlierStates{list: append(e.list, taken), appliedBytes: appliedBytes}
}

// NoteCleanup records that the member has given up all but the listed states. Unless isComplete is set, files may be left, and
// [EarlierStates.Useful] asks for another cleanup.
func (e *EarlierStates) NoteCleanup(list []raft.SnapshotMeta, isComplete bool) {
	e.list, e.isTidy = list, isComplete
}

// NoteHastened records whether the Host has made the next snapshot due early. A member in memory would not take that snapshot.
func (e *EarlierStates) NoteHastened(isHastened bool) { e.isSnapshotHastened = isHastened }

// NoteFailure records that a file operation has failed, and reports whether it is the first since a state was added.
func (e *EarlierStates) NoteFailure() (isFirst bool) {
	isFirst = !e.isFailing
	e.isFailing = true
	return isFirst
}
