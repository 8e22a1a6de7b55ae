package raftlog

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// This file has the snapshots, and the compaction of the log (§7).

// Snapshot returns the newest snapshot, which is zero if there is none. The result must not be modified.
func (l *Log) Snapshot() *raft.SnapshotMeta { return &l.snapshot }

// Covered returns the last index of the newest snapshot.
func (l *Log) Covered() raft.Index { return l.snapshot.Last.Index }

// SetSnapshot records a new snapshot. keep is how many snapshots the store retains.
func (l *Log) SetSnapshot(meta raft.SnapshotMeta, keep int) {
	if last := l.snapshot.Last.Index; last > 0 && last < meta.Last.Index {
		l.olderSnapshots = append(l.olderSnapshots, last)
	}
	l.olderSnapshots = l.olderSnapshots[max(len(l.olderSnapshots)+1-max(keep, 1), 0):]
	l.snapshot = meta
}

// Compacted returns the last index for which the log depends on a snapshot.
func (l *Log) Compacted() raft.Index { return l.manager.Compacted() }

// LastCompacted returns the last entry for which the log depends on a snapshot.
func (l *Log) LastCompacted() raft.LogID {
	i := l.Compacted()
	term, _ := l.TermAt(i)
	return raft.LogID{Term: term, Index: i}
}

// Compact removes the entries up to and including the given index.
func (l *Log) Compact(to raft.Index) {
	invariant.Check(to <= l.applied, "only applied entries are compacted", uint64(to), uint64(l.applied))
	invariant.Check(to <= l.Covered(), "only what a snapshot covers is compacted", uint64(to), uint64(l.Covered()))
	l.manager.Compact(to)
}

// Trailing returns the index up to which the log can be compacted while it keeps about the given number of bytes before
// entry i. It returns 0 if the log is too short.
func (l *Log) Trailing(i raft.Index, bytes int64) raft.Index { return l.manager.Trailing(i, bytes) }

// BytesAfter returns the approximate size of the entries after i.
func (l *Log) BytesAfter(i raft.Index) int64 { return l.manager.BytesAfter(i) }

// CompactableForOlder lowers the given compaction index, so that the log keeps the entries needed to recover from the
// older snapshots. A positive trailingBytes limits those entries.
func (l *Log) CompactableForOlder(to raft.Index, trailingBytes int64) raft.Index {
	if len(l.olderSnapshots) == 0 {
		return to
	}
	oldest := min(l.olderSnapshots[0], to)
	if trailingBytes > 0 {
		oldest = max(oldest, l.Trailing(to, 4*max(trailingBytes, l.snapshot.Bytes)))
	}
	return oldest
}

// Restore commits and dispatches the entries of a durable snapshot, which the state machine is about to load. If the log
// lacks the snapshot's last entry, the snapshot replaces the whole log.
func (l *Log) Restore(now time.Duration, meta raft.SnapshotMeta) {
	last := meta.Last.Index
	if !l.Has(meta.Last) {
		// A member without state has applied nothing of its last committed entry, so that entry may be replaced.
		invariant.Check(last > l.Commit() || (last == l.Commit() && l.LacksState()), "no committed entry is ever removed",
			uint64(last), uint64(l.Commit()))
		invariant.Check(last >= l.verified, "no entry of this term's leader is removed", uint64(last), uint64(l.verified))
		l.manager.Reset(meta)
	} else if l.SuppliesState(meta.Last) {
		l.manager.SetConfiguration(meta.Configuration)
	}
	l.Verify(last)
	l.CommitTo(last)
	l.Dispatch(now, last, 0)
}
