package raftlog

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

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

// LacksState reports whether the log no longer has the next entry that the state machine needs.
func (l *Log) LacksState() bool { return l.dispatched+1 < l.First() && !l.InGap(l.dispatched+1) }

// SuppliesState reports whether this member has lost its state machine's state, and could rebuild it from a snapshot with
// the given last entry. Either the log continues that snapshot, or the snapshot proves that the log was overwritten.
func (l *Log) SuppliesState(last raft.LogID) bool {
	base := l.LastCompacted()
	return l.LacksState() && (last.Index >= base.Index || (last.Index > l.Commit() && message.Overwrites(last, base)))
}

// NeedsSnapshot reports whether this member would restore a snapshot with the given last entry.
func (l *Log) NeedsSnapshot(last raft.LogID) bool {
	return last.Index > max(l.Commit(), l.Compacted()) || l.SuppliesState(last)
}

// LastCompacted returns the last entry for which the log depends on a snapshot.
func (l *Log) LastCompacted() raft.LogID {
	i := l.Compacted()
	term, _ := l.TermAt(i)
	return raft.LogID{Term: term, Index: i}
}
