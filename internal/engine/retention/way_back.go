package retention

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Entries describes the entries of one group that a member has, in its archive and its live log.
type Entries struct {
	// Reach says from where the entries lead to the end of the log without a hole.
	Reach logarchive.Reach
	// FirstLive is the first index of the live log, if HasFirstLive is set. A member that is starting does not know it yet.
	FirstLive    raft.Index
	HasFirstLive bool
}

// LeadFrom reports whether the member has all entries after a state.
func (e Entries) LeadFrom(state *raft.SnapshotMeta) bool {
	switch {
	case e.Reach.HasBase:
		return message.Reaches(state, e.Reach.Base)
	case e.HasFirstLive && state.Last.Index+1 >= e.FirstLive:
		return true
	}
	return !e.Reach.Time.IsZero() && state.Time.After(e.Reach.Time)
}

// AreComplete reports whether the member has all entries since the group began, so that a recovery needs no state.
func (e Entries) AreComplete() bool { return e.LeadFrom(&raft.SnapshotMeta{}) }

// WayBack describes the data from which a member can recover an earlier moment.
type WayBack struct {
	Entries Entries
	// Snapshots and Earlier are the kept snapshots and earlier states. They may be left out if the entries are complete.
	Snapshots, Earlier []raft.SnapshotMeta
}

// OldestState returns the earliest moment that the member can recover without a backup, or zero if there is none.
func (w WayBack) OldestState() (oldest time.Time) {
	if w.Entries.AreComplete() {
		return w.Entries.Reach.Time
	}
	full := slices.DeleteFunc(slices.Clone(w.Snapshots), func(s raft.SnapshotMeta) bool { return s.Mark })
	for _, s := range append(full, w.Earlier...) {
		if w.Entries.LeadFrom(&s) && (oldest.IsZero() || s.Time.Before(oldest)) {
			oldest = s.Time
		}
	}
	return oldest
}

// Since returns a time such that the entries continue every later backup, or zero if that is unknown. keptSince is the result
// of [logarchive.Archive.KeptSince].
func (w WayBack) Since(keptSince time.Time) time.Time {
	if w.Entries.AreComplete() {
		return logarchive.Beginning
	}
	since := keptSince
	if w.Entries.Reach.HasBase {
		// The group's log has begun anew, so the older entries in the archive don't lead to the present.
		since = w.Entries.Reach.Time
	}
	if state := w.OldestState(); !state.IsZero() && (since.IsZero() || state.Before(since)) {
		return state
	}
	return since
}
