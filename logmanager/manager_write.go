package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// Seq returns the sequence number of the disk write that covers the current log and hard state. A response created now
// must wait until that write is durable; see [LogManager.Written].
func (m *LogManager) Seq() uint64 {
	if m.pending {
		return m.seq
	}
	return m.seq - 1
}

// TakeWrite fills w with the changes since the last call. It returns false if there are none.
func (m *LogManager) TakeWrite(w *Write) bool {
	if !m.pending {
		return false
	}
	*w = Write{Seq: m.seq, Reset: m.reset, Truncate: m.truncate, Compact: m.compact, Rewind: m.rewind}
	m.rewind = false
	if m.hardChanged {
		h := m.hard
		w.HardState = &h
	}
	if m.firstNew <= m.last.Index {
		first := m.FirstInMemory()
		invariant.Check(m.firstNew >= first, "unwritten entries are in memory",
			uint64(m.firstNew), uint64(first))
		w.Entries = m.entries[m.firstNew-first : len(m.entries) : len(m.entries)]
	}
	m.inflight = append(m.inflight, inflightWrite{m.seq, m.last.Index})
	m.seq++
	m.pending, m.hardChanged, m.reset, m.truncate, m.compact = false, false, raft.LogID{}, 0, 0
	m.firstNew = m.last.Index + 1
	return true
}

// Written records that all writes up to number seq are durable.
func (m *LogManager) Written(seq uint64) {
	done := 0
	for done < len(m.inflight) && m.inflight[done].seq <= seq {
		m.durable = m.inflight[done].agreesUpTo
		done++
	}
	m.inflight = append(m.inflight[:0], m.inflight[done:]...)
	invariant.Check(m.durable <= m.last.Index, "the durable log is a prefix of the log",
		uint64(m.durable), uint64(m.last.Index))
}

// WrittenSeq returns the number up to which all writes are durable.
func (m *LogManager) WrittenSeq() uint64 {
	if len(m.inflight) > 0 {
		return m.inflight[0].seq - 1
	}
	return m.seq - 1
}

// FirstInMemory returns the index of the oldest entry in memory, or of the next entry if there is
// none. All entries before it are durable.
func (m *LogManager) FirstInMemory() raft.Index {
	return m.last.Index + 1 - raft.Index(len(m.entries))
}

// Entries returns the entries from lo to hi. It stops before their encoded size exceeds maxBytes, but returns at
// least one entry. If lo is not in memory, it returns nil, and the caller must read from the store. The slice is
// shared: the caller must not change it.
func (m *LogManager) Entries(lo, hi raft.Index, maxBytes int) []raft.Entry {
	first := m.FirstInMemory()
	hi = min(hi, m.last.Index)
	if lo < first || lo > hi {
		return nil
	}
	from, to := int(lo-first), int(hi-first)+1
	if maxBytes >= m.bytes {
		return m.entries[from:to:to]
	}
	bytes, n := 0, from
	for n < to {
		bytes += m.entries[n].FrameBytes()
		if n > from && bytes > maxBytes {
			break
		}
		n++
	}
	return m.entries[from:n:n]
}

// Release evicts the oldest durable entries while the cache is over its size limit. Entries after the given index are
// needed soon, so they are evicted only above twice the limit.
func (m *LogManager) Release(keep raft.Index) {
	n, bytes := 0, m.bytes
	first := m.FirstInMemory()
	for n < len(m.entries) && bytes > m.cacheBytes {
		i := first + raft.Index(n)
		if i > m.durable || i >= m.firstNew || (i > keep && bytes <= 2*m.cacheBytes) {
			break
		}
		bytes -= m.entries[n].FrameBytes()
		n++
	}
	m.released += m.bytes - bytes
	m.entries, m.bytes = m.entries[n:], bytes
	if m.released > m.cacheBytes {
		m.reallocate(0)
	}
}

// CachedBytes returns the encoded size of the entries in memory.
func (m *LogManager) CachedBytes() int { return m.bytes }
