package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Reset replaces all entries by a snapshot, so that the log continues after the snapshot's last entry. The snapshot
// must already be durable. A crash then leaves either the new log, or the old log and the snapshot. In the second case,
// New repeats the reset.
func (m *LogManager) Reset(snapshot raft.SnapshotMeta) {
	if message.Overwrites(snapshot.Last, m.base) {
		m.base, m.rewind = snapshot.Last, true
	}
	invariant.Check(snapshot.Last.Index >= m.base.Index, "a reset never moves the log back",
		uint64(snapshot.Last.Index), uint64(m.base.Index))
	m.base, m.last = snapshot.Last, snapshot.Last
	m.runs, m.entries, m.bytes, m.sizes = nil, nil, 0, sizeIndex{}
	m.configurations = []raft.Configuration{snapshot.Configuration.Clone()}
	m.durable = snapshot.Last.Index
	for n := range m.inflight {
		// This in-flight write has entries that the reset discards. Its completion must not advance the durable index
		// beyond the snapshot.
		m.inflight[n].agreesUpTo = snapshot.Last.Index
	}
	m.reset, m.truncate, m.compact = snapshot.Last, 0, 0
	m.firstNew, m.pending = snapshot.Last.Index+1, true
	if snapshot.Last.Term > m.hard.Term {
		m.hard.Term, m.hard.Vote, m.hardChanged = snapshot.Last.Term, "", true
	}
}

// SetConfiguration sets the log's previously unknown base configuration from a snapshot. It drops older configurations,
// and keeps newer ones.
func (m *LogManager) SetConfiguration(snapshot raft.Configuration) {
	later := m.configurations
	for len(later) > 0 && later[0].Index <= snapshot.Index {
		later = later[1:]
	}
	m.configurations = append([]raft.Configuration{snapshot.Clone()}, later...)
}

// Compact removes the entries up to and including the given index. A durable snapshot must cover them. Their memory and
// disk space may be freed later.
func (m *LogManager) Compact(to raft.Index) {
	invariant.Check(to <= m.durable, "only durable entries are compacted",
		uint64(to), uint64(m.durable))
	if to <= m.base.Index {
		return
	}
	term, ok := m.TermAt(to)
	invariant.Check(ok, "a durable entry after the base is in the log", uint64(to),
		uint64(m.last.Index))
	m.runs = m.runs.compact(to, m.last.Index)
	m.sizes.compact(to)
	m.base = raft.LogID{Term: term, Index: to}
	keep := 0
	for keep+1 < len(m.configurations) && m.configurations[keep+1].Index <= to {
		keep++
	}
	m.configurations = m.configurations[keep:]
	m.compact, m.pending = to, true
}

// ConfigurationAt returns the configuration in effect at index i. The index must not be lower than that of the newest
// snapshot's configuration.
func (m *LogManager) ConfigurationAt(i raft.Index) *raft.Configuration {
	for n := len(m.configurations) - 1; n >= 0; n-- {
		if m.configurations[n].Index <= i {
			return &m.configurations[n]
		}
	}
	return &m.empty
}
