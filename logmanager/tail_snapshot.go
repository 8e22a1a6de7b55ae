package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Reset replaces all entries by a snapshot, so that the log continues after the snapshot's last entry. The snapshot
// must already be durable. A crash then leaves either the new log, or the old log and the snapshot. In the second case,
// NewTail repeats the reset.
func (t *Tail) Reset(snapshot raft.SnapshotMeta) {
	if message.Overwrites(snapshot.Last, t.base) {
		t.base, t.rewind = snapshot.Last, true
	}
	invariant.Check(snapshot.Last.Index >= t.base.Index, "a reset never moves the log back",
		uint64(snapshot.Last.Index), uint64(t.base.Index))
	t.base, t.last = snapshot.Last, snapshot.Last
	t.runs, t.entries, t.bytes, t.sizes = nil, nil, 0, sizeIndex{}
	t.configurations = []raft.Configuration{snapshot.Configuration.Clone()}
	t.durable = snapshot.Last.Index
	for m := range t.inflight {
		// This in-flight write has entries that the reset discards. Its completion must not advance the durable index
		// beyond the snapshot.
		t.inflight[m].agreesUpTo = snapshot.Last.Index
	}
	t.reset, t.truncate, t.compact = snapshot.Last, 0, 0
	t.firstNew, t.pending = snapshot.Last.Index+1, true
	if snapshot.Last.Term > t.hard.Term {
		t.hard.Term, t.hard.Vote, t.hardChanged = snapshot.Last.Term, "", true
	}
}

// SetConfiguration sets the log's previously unknown base configuration from a snapshot. It drops older configurations,
// and keeps newer ones.
func (t *Tail) SetConfiguration(snapshot raft.Configuration) {
	later := t.configurations
	for len(later) > 0 && later[0].Index <= snapshot.Index {
		later = later[1:]
	}
	t.configurations = append([]raft.Configuration{snapshot.Clone()}, later...)
}

// Compact removes the entries up to and including the given index. A durable snapshot must cover them. Their memory and
// disk space may be freed later.
func (t *Tail) Compact(to raft.Index) {
	invariant.Check(to <= t.durable, "only durable entries are compacted",
		uint64(to), uint64(t.durable))
	if to <= t.base.Index {
		return
	}
	term, ok := t.TermAt(to)
	invariant.Check(ok, "a durable entry after the base is in the log", uint64(to),
		uint64(t.last.Index))
	t.runs = t.runs.compact(to, t.last.Index)
	t.sizes.compact(to)
	t.base = raft.LogID{Term: term, Index: to}
	keep := 0
	for keep+1 < len(t.configurations) && t.configurations[keep+1].Index <= to {
		keep++
	}
	t.configurations = t.configurations[keep:]
	t.compact, t.pending = to, true
}

// ConfigurationAt returns the configuration in effect at index i. The index must not be lower than that of the newest
// snapshot's configuration.
func (t *Tail) ConfigurationAt(i raft.Index) *raft.Configuration {
	for n := len(t.configurations) - 1; n >= 0; n-- {
		if t.configurations[n].Index <= i {
			return &t.configurations[n]
		}
	}
	return &t.empty
}
