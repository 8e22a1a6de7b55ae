package retention

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file decides when deleted data leaves the live log, the snapshots and a state on disk. A member asks only if it has a
// Lifetime, at the intervals of [Lifetime.NextPause].

// LogExpiry is what one check of a member's live log leaves for the next. The zero value is for a member that has just started.
type LogExpiry struct {
	// applied is the applied index at the last check. Later entries stay in the log, because a reader of the log or a
	// restarting follower may be just behind.
	applied raft.Index
	// shedAt is when the log was last found too old.
	shedAt time.Time
	// firstEnd is the log's last index at the first check. The results that were saved at the last stop end before it.
	firstEnd          raft.Index
	hasRemovedResults bool
}

// LogFacts describes a member's live log.
type LogFacts struct {
	// The log has the entries after Base, up to Last.
	Base, Last raft.Index
	Applied    raft.Index
	// FirstTime reads the timestamp of the log's first command. It returns zero if that is unknown.
	FirstTime func() time.Time
}

// LogPlan says what a member must remove.
type LogPlan struct {
	// ShedTo, unless it is 0, is the index up to which the member compacts its log, after a snapshot if it needs one.
	ShedTo raft.Index
	// RemoveResults is set if the member no longer needs the results of sessions that it has saved at its last stop, because a
	// snapshot has those that have not expired. It stays set until [LogExpiry.NoteResultsRemoved].
	RemoveResults bool
}

// Check sheds the log if its first command is older than a [Lifetime.Step]. A log without timestamps is shed once in each step.
func (e *LogExpiry) Check(now time.Time, l Lifetime, f LogFacts) LogPlan {
	limit := min(e.applied, f.Last)
	e.applied, e.firstEnd = f.Applied, cmp.Or(e.firstEnd, f.Last)
	plan := LogPlan{RemoveResults: !e.hasRemovedResults && f.Base >= e.firstEnd}
	if limit <= f.Base {
		return plan
	}
	since := f.FirstTime()
	if since.IsZero() {
		since = e.shedAt
	}
	if now.Sub(since) > l.Step() {
		plan.ShedTo, e.shedAt = limit, now
	}
	return plan
}

// NoteResultsRemoved records that the member has carried out [LogPlan.RemoveResults].
func (e *LogExpiry) NoteResultsRemoved() { e.hasRemovedResults = true }

// SnapshotPlan says which snapshots have expired.
type SnapshotPlan struct {
	// Oldest is the last entry of the oldest snapshot that stays. The member removes all earlier snapshots, including damaged ones.
	Oldest raft.LogID
	// NeedsVerify is set if the member must first check that snapshot for damage. Once the earlier snapshots are removed, it may
	// be the only copy of the state on this disk.
	NeedsVerify bool
}

// PlanSnapshots takes a member's undamaged snapshots, newest first, and the index after which its live log begins. It returns
// false if no snapshot can have expired.
func (l Lifetime) PlanSnapshots(now time.Time, all []raft.SnapshotMeta, base raft.Index) (SnapshotPlan, bool) {
	// A snapshot's own time may be long before the first deletion after it, which it can still undo. So its successor's time counts.
	i := slices.IndexFunc(all, func(s raft.SnapshotMeta) bool { return s.Last.Index <= base && now.Sub(s.Time) > l.replaced() })
	if i < 0 {
		return SnapshotPlan{}, false
	}
	return SnapshotPlan{Oldest: all[i].Last, NeedsVerify: i+1 < len(all)}, true
}

// Rewrite describes the last rewrite of all files of a state on disk. It is zero if there has been none.
type Rewrite struct {
	Applied raft.Index
	At      time.Time
}

// IsRewriteDue reports whether a state on disk must be rewritten. The store's own compactions may never reach a deleted value.
func (l Lifetime) IsRewriteDue(now time.Time, last Rewrite, applied raft.Index) bool {
	// A wrong clock may have recorded a time in the far future, which must not put off the next rewrite.
	return applied != last.Applied && now.Sub(last.At).Abs() >= l.betweenRewrites()
}
