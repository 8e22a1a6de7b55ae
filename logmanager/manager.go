package logmanager

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// LogManager manages one member's log (§5.3). It has all terms and configurations in memory, caches the newest entries,
// and tracks the index up to which the log is durable. It does no I/O, but collects changes into a [Write]. The caller
// gets the Write from [LogManager.TakeWrite], passes it to a [Store], and calls [LogManager.Written] once it is durable.
//
// Only one goroutine uses a LogManager. The entries that it returns are shared, and never change.
type LogManager struct {
	base raft.LogID // the entry before the log's first entry
	last raft.LogID
	runs runs

	// entries caches the newest entries, up to last without a gap. Older entries are only on disk.
	entries    []raft.Entry
	bytes      int // the encoded size of entries
	cacheBytes int // how many bytes of durable entries to cache
	// released is the size of the entries that were sliced off the front of the cache. They can't be garbage collected
	// until the cache moves to a new array. They can't be zeroed either, because callers share the array.
	released int

	configurations []raft.Configuration // oldest first
	empty          raft.Configuration   // returned while the log has no configuration

	sizes sizeIndex

	hard    raft.HardState
	durable raft.Index

	// The following fields describe the next write, which TakeWrite has not returned yet.
	seq         uint64 // the number of the next write
	pending     bool   // there are changes for TakeWrite to return
	hardChanged bool
	reset       raft.LogID
	rewind      bool
	truncate    raft.Index
	compact     raft.Index
	firstNew    raft.Index // the first unwritten entry, or last.Index+1 if there is none

	inflight []inflightWrite // writes in flight, oldest first
}

// inflightWrite is a write that the store has not completed yet. When it completes, the log is durable up to index
// agreesUpTo. A truncation lowers that index, because the write's later entries are then no longer in the log.
type inflightWrite struct {
	seq        uint64
	agreesUpTo raft.Index
}

// New returns the LogManager for a stored log and the newest snapshot, which is zero if there is no snapshot. The
// LogManager caches up to cacheBytes of the newest entries, and all entries that are not durable yet.
//
// If the log does not contain the snapshot's last entry, the member crashed after it published the snapshot and
// before it reset the log. New then resets the log.
func New(s Stored, snapshot raft.SnapshotMeta, cacheBytes int) (*LogManager, error) {
	m := &LogManager{
		base: s.Base, last: s.Last, hard: s.HardState, durable: s.Last.Index,
		runs: append(runs{}, s.Runs...), cacheBytes: cacheBytes, seq: 1, firstNew: s.Last.Index + 1,
		sizes: newSizeIndex(s.Sizes),
	}
	if err := m.runs.validate(s.Base, s.Last); err != nil {
		return nil, err
	}
	if s.HardState.Term < s.Last.Term {
		return nil, fmt.Errorf("%w: the log ends in term %d, but the hard state has term %d",
			raft.ErrCorrupt, s.Last.Term, s.HardState.Term)
	}
	if !message.Reaches(&snapshot, s.Base) {
		return nil, fmt.Errorf("%w: the log begins after entry %d, but the newest snapshot ends at %d: "+
			"restore the missing snapshot, or remove this member and add it again",
			raft.ErrCorrupt, s.Base.Index, snapshot.Last.Index)
	}
	if snapshot.Last.Index > 0 {
		m.configurations = append(m.configurations, snapshot.Configuration.Clone())
	}
	if term, ok := m.TermAt(snapshot.Last.Index); !ok || term != snapshot.Last.Term {
		m.Reset(snapshot)
		return m, nil
	}
	for i := range s.Configurations {
		if e := &s.Configurations[i]; e.Index > snapshot.Configuration.Index || snapshot.Last.Index == 0 {
			if err := m.addConfiguration(e); err != nil {
				return nil, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
			}
		}
	}
	return m, nil
}

// addConfiguration adds a configuration entry that was loaded from the store. It fails if the log does not contain the
// entry. That guards against a faulty store that still returns a truncated configuration, which must never take effect
// again.
func (m *LogManager) addConfiguration(e *raft.Entry) error {
	if term, ok := m.TermAt(e.Index); !ok || e.Index == m.base.Index || term != e.Term {
		return fmt.Errorf("configuration %v is not in the log", e.ID())
	}
	if n := len(m.configurations); n > 0 && m.configurations[n-1].Index >= e.Index {
		return fmt.Errorf("configurations out of order at index %d", e.Index)
	}
	if e.Kind != raft.EntryConfiguration {
		return fmt.Errorf("entry %d is not a configuration: it has kind %d", e.Index, e.Kind)
	}
	c, err := raft.DecodeConfiguration(e.Index, e.Data)
	if err != nil {
		return err
	}
	m.configurations = append(m.configurations, c)
	return nil
}

// Last returns the id of the last entry.
func (m *LogManager) Last() raft.LogID { return m.last }

// First returns the index of the first entry or, if the log is empty, of the next entry to be appended.
func (m *LogManager) First() raft.Index { return m.base.Index + 1 }

// Durable returns the index up to which the current log is durable.
func (m *LogManager) Durable() raft.Index { return m.durable }

// HardState returns the current term and vote, durable or not.
func (m *LogManager) HardState() raft.HardState { return m.hard }

// Configuration returns the newest configuration in the log, which is in effect whether or not it is committed (§6). If
// there is none, it returns the zero configuration, and the member waits to be added. The caller must not change the
// result. The pointer is valid until the next Append or Truncate.
func (m *LogManager) Configuration() *raft.Configuration {
	if n := len(m.configurations); n > 0 {
		return &m.configurations[n-1]
	}
	return &m.empty
}

// TermAt returns the term of the entry at i, from [LogManager.Compacted] on. It returns false if i is outside the log.
func (m *LogManager) TermAt(i raft.Index) (raft.Term, bool) {
	switch {
	case i == m.last.Index:
		return m.last.Term, true
	case i == m.base.Index, i < m.base.Index && i >= m.Compacted():
		return m.base.Term, true
	case i < m.base.Index || i > m.last.Index:
		return 0, false
	}
	return m.runs.termAt(i), true
}

// NewestWithin returns the newest entry with Index <= i and Term <= term. When a peer reports that term at index i,
// this entry is the next candidate for a match between the two logs. The search thus skips whole terms (§5.3, last
// paragraph).
func (m *LogManager) NewestWithin(i raft.Index, term raft.Term) raft.LogID {
	i = min(i, m.last.Index)
	if i < m.base.Index {
		return raft.LogID{Term: m.base.Term, Index: m.Compacted()}
	}
	if i == m.base.Index {
		return m.base
	}
	for n := len(m.runs) - 1; n >= 0; n-- {
		run := m.runs[n]
		if run.First <= i && run.Term <= term {
			return raft.LogID{Term: run.Term, Index: i}
		}
		i = min(i, run.First-1)
	}
	return m.base
}

// Append adds entries to the log and to the next write. It retains their data.
func (m *LogManager) Append(entries ...raft.Entry) error {
	if len(entries) > cap(m.entries)-len(m.entries) {
		m.reallocate(len(entries))
	}
	for i := range entries {
		e := &entries[i]
		invariant.Check(e.Index == m.last.Index+1, "an appended entry follows the last one",
			uint64(e.Index), uint64(m.last.Index))
		invariant.Check(e.Term >= m.last.Term, "terms in the log never decrease",
			uint64(e.Term), uint64(m.last.Term))
		if e.Kind == raft.EntryConfiguration {
			c, err := raft.DecodeConfiguration(e.Index, e.Data)
			if err != nil {
				return err
			}
			m.configurations = append(m.configurations, c)
		}
		m.entries = append(m.entries, *e)
		m.bytes += e.FrameBytes()
		m.sizes.add(e)
		m.runs = m.runs.extend(e.Index, e.Term)
		m.last = e.ID()
		m.pending = true
	}
	return nil
}

// reallocate moves the cached entries to a new array, with capacity for twice their number plus the given number. The
// slack avoids frequent reallocations as entries are appended at the back and dropped at the front.
func (m *LogManager) reallocate(more int) {
	m.entries = append(make([]raft.Entry, 0, 2*len(m.entries)+more), m.entries...)
	m.released = 0
}

// Truncate removes the entry at i and all later entries, and records the truncation in the next write. A gap can only be
// removed as a whole.
func (m *LogManager) Truncate(i raft.Index) {
	if i <= m.base.Index && i == m.Compacted()+1 {
		m.removeGap()
		return
	}
	invariant.Check(i > m.base.Index && i <= m.last.Index,
		"a truncation removes existing entries",
		uint64(i), uint64(m.base.Index), uint64(m.last.Index))
	first := m.FirstInMemory()
	if i > first {
		kept := m.entries[:i-first]
		for _, e := range m.entries[i-first:] {
			m.bytes -= e.FrameBytes()
		}
		// Copy to a new array, because writes and messages in flight share the old one.
		m.entries = append(make([]raft.Entry, 0, cap(kept)), kept...)
	} else {
		m.entries, m.bytes = nil, 0
	}
	m.released = 0
	m.runs = m.runs.truncate(i)
	m.sizes.truncate(i)
	m.last = raft.LogID{Term: m.base.Term, Index: i - 1}
	if i-1 > m.base.Index {
		m.last.Term = m.runs[len(m.runs)-1].Term
	}
	for n := len(m.configurations); n > 0 && m.configurations[n-1].Index >= i; n-- {
		m.configurations = m.configurations[:n-1]
	}
	m.lowerDurable(i - 1)
	if i < m.firstNew {
		m.truncate, m.firstNew, m.pending = i, i, true
	}
}

// lowerDurable records that no entry after i is durable, even when the writes in flight complete.
func (m *LogManager) lowerDurable(i raft.Index) {
	m.durable = min(m.durable, i)
	for n := range m.inflight {
		m.inflight[n].agreesUpTo = min(m.inflight[n].agreesUpTo, i)
	}
}

// SetHardState sets the term and the vote, and adds them to the next write. It ignores h.Incarnation; use
// SetIncarnation to change that field.
func (m *LogManager) SetHardState(h raft.HardState) {
	h.Incarnation = m.hard.Incarnation
	invariant.Check(h.Term > m.hard.Term || (h.Term == m.hard.Term && m.hard.Vote == ""),
		"the term never decreases, and there is one vote in a term", uint64(h.Term), uint64(m.hard.Term))
	m.hard, m.hardChanged, m.pending = h, true, true
}

// SetIncarnation sets the ID of this member's log (see [raft.Incarnation]) in the hard state, and adds it to the next
// write.
func (m *LogManager) SetIncarnation(n uint64) {
	m.hard.Incarnation, m.hardChanged, m.pending = n, true, true
}

// SetLease sets the lease duration in the hard state, and adds it to the next write.
func (m *LogManager) SetLease(d time.Duration) {
	m.hard.Lease, m.hardChanged, m.pending = d, true, true
}
