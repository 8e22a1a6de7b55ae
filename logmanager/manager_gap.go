package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// A gap is a run of no-op entries that are not stored. It follows a configuration entry that names its end in SkipTo,
// called the marker, and has that entry's term. On disk it lies between a snapshot that ends with the marker, and a log
// that was reset to the end of the gap. Unlike compacted entries, those of a gap may be uncommitted.

// Compacted returns the last entry for which the log depends on a snapshot. That is the entry before First, unless the
// log begins with a gap (see [raft.Configuration].SkipTo). It is then the entry before the gap.
func (m *LogManager) Compacted() raft.Index {
	if marker := m.ConfigurationAt(m.base.Index); marker.SkipTo == m.base && m.base.Index > 0 {
		return marker.Index
	}
	return m.base.Index
}

// Skip replaces all entries after a durable snapshot by the gap that the snapshot's last entry announces in
// [raft.Configuration].SkipTo. [LogManager.Truncate] can remove the gap again, which requires a [RewindingStore].
func (m *LogManager) Skip(snapshot raft.SnapshotMeta) {
	marker, end := snapshot.Last, snapshot.Configuration.SkipTo
	invariant.Check(marker.Index == snapshot.Configuration.Index && marker.Term == end.Term && marker.Index < end.Index,
		"a gap follows its marker", uint64(marker.Index), uint64(end.Index))
	m.Reset(raft.SnapshotMeta{Last: end, Configuration: snapshot.Configuration})
	m.lowerDurable(marker.Index)
}

// removeGap makes the log end with the marker of its gap.
func (m *LogManager) removeGap() {
	marker := *m.ConfigurationAt(m.base.Index)
	m.base.Index, m.rewind = marker.Index, true
	m.Reset(raft.SnapshotMeta{Last: m.base, Configuration: marker})
}
