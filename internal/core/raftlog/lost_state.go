package raftlog

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file serves a member whose snapshot is damaged. The core's damaged_snapshot.go explains how it recovers.

// start returns the snapshot metadata from which the log starts. That is normally the newest intact snapshot's. If the
// log was compacted beyond that snapshot, start returns whatever is known of the newer, damaged one.
func (o *Options) start(s *logmanager.Stored, usable raft.SnapshotMeta) raft.SnapshotMeta {
	if message.Reaches(&usable, s.Base) {
		return usable
	}
	if message.Reaches(&o.Damaged, s.Base) {
		return o.Damaged
	}
	newest := usable.Configuration
	if o.Damaged.Configuration.Index > newest.Index {
		newest = o.Damaged.Configuration
	}
	return raft.SnapshotMeta{Last: s.Base, Configuration: newest}
}

// awaitResetToDamaged delays all acknowledgements until the log's reset is durable, if the log has been reset to a damaged snapshot.
// After a crash, the next start would repeat a reset to an intact snapshot, but it may not find a damaged one again.
func (l *Log) awaitResetToDamaged(start raft.LogID) {
	if start != l.snapshot.Last {
		l.termSeq = l.Seq() // 0 without a reset
	}
}

// mayHaveLostMarker reports whether the stored log may begin with a gap that no readable snapshot explains. The entry
// after a gap is always a configuration.
func (l *Log) mayHaveLostMarker(s *logmanager.Stored) bool {
	mayFollowGap := s.Last == s.Base || (len(s.Configurations) > 0 && s.Configurations[0].Index == s.Base.Index+1)
	return mayFollowGap && l.storesGaps && l.baseLost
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

// KnowsConfiguration returns false if this member's latest configuration may have been lost with a damaged snapshot.
func (l *Log) KnowsConfiguration() bool { return !l.IsLost(l.Configuration()) }

// IsLost reports whether conf only stands in for a configuration that was lost with a damaged snapshot.
func (l *Log) IsLost(conf *raft.Configuration) bool {
	return l.baseLost && l.LacksState() && conf.Index < l.First()
}

// Relearn replaces the lost configuration at the start of the log.
func (l *Log) Relearn(conf raft.Configuration) {
	invariant.Check(l.baseLost, "only a lost configuration is replaced", uint64(conf.Index))
	l.manager.SetConfiguration(conf)
	l.baseLost = false
}
