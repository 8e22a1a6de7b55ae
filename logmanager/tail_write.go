package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// Seq returns the sequence number of the disk write that covers the current log and hard state. A response created now
// must wait until that write is durable; see [Tail.Written].
func (t *Tail) Seq() uint64 {
	if t.pending {
		return t.seq
	}
	return t.seq - 1
}

// TakeWrite fills w with the changes since the last call. It returns false if there are none.
func (t *Tail) TakeWrite(w *Write) bool {
	if !t.pending {
		return false
	}
	*w = Write{Seq: t.seq, Reset: t.reset, Truncate: t.truncate, Compact: t.compact, Rewind: t.rewind}
	t.rewind = false
	if t.hardChanged {
		h := t.hard
		w.HardState = &h
	}
	if t.firstNew <= t.last.Index {
		first := t.FirstInMemory()
		invariant.Check(t.firstNew >= first, "unwritten entries are in memory",
			uint64(t.firstNew), uint64(first))
		w.Entries = t.entries[t.firstNew-first : len(t.entries) : len(t.entries)]
	}
	t.inflight = append(t.inflight, inflightWrite{t.seq, t.last.Index})
	t.seq++
	t.pending, t.hardChanged, t.reset, t.truncate, t.compact = false, false, raft.LogID{}, 0, 0
	t.firstNew = t.last.Index + 1
	return true
}

// Written records that all writes up to number seq are durable.
func (t *Tail) Written(seq uint64) {
	done := 0
	for done < len(t.inflight) && t.inflight[done].seq <= seq {
		t.durable = t.inflight[done].agreesUpTo
		done++
	}
	t.inflight = append(t.inflight[:0], t.inflight[done:]...)
	invariant.Check(t.durable <= t.last.Index, "the durable log is a prefix of the log",
		uint64(t.durable), uint64(t.last.Index))
}

// WrittenSeq returns the number up to which all writes are durable.
func (t *Tail) WrittenSeq() uint64 {
	if len(t.inflight) > 0 {
		return t.inflight[0].seq - 1
	}
	return t.seq - 1
}

// FirstInMemory returns the index of the oldest entry in memory, or of the next entry if there is
// none. All entries before it are durable.
func (t *Tail) FirstInMemory() raft.Index {
	return t.last.Index + 1 - raft.Index(len(t.entries))
}

// Entries returns the entries from lo to hi. It stops before their encoded size exceeds maxBytes, but returns at
// least one entry. If lo is not in memory, it returns nil, and the caller must read from the store. The slice is
// shared: the caller must not change it.
func (t *Tail) Entries(lo, hi raft.Index, maxBytes int) []raft.Entry {
	first := t.FirstInMemory()
	hi = min(hi, t.last.Index)
	if lo < first || lo > hi {
		return nil
	}
	from, to := int(lo-first), int(hi-first)+1
	if maxBytes >= t.bytes {
		return t.entries[from:to:to]
	}
	bytes, n := 0, from
	for n < to {
		bytes += t.entries[n].FrameBytes()
		if n > from && bytes > maxBytes {
			break
		}
		n++
	}
	return t.entries[from:n:n]
}

// Release evicts the oldest durable entries while the cache is over its size limit. Entries after the given index are
// needed soon, so they are evicted only above twice the limit.
func (t *Tail) Release(keep raft.Index) {
	n, bytes := 0, t.bytes
	first := t.FirstInMemory()
	for n < len(t.entries) && bytes > t.cacheBytes {
		i := first + raft.Index(n)
		if i > t.durable || i >= t.firstNew || (i > keep && bytes <= 2*t.cacheBytes) {
			break
		}
		bytes -= t.entries[n].FrameBytes()
		n++
	}
	t.released += t.bytes - bytes
	t.entries, t.bytes = t.entries[n:], bytes
	if t.released > t.cacheBytes {
		t.reallocate(0)
	}
}

// CachedBytes returns the encoded size of the entries in memory.
func (t *Tail) CachedBytes() int { return t.bytes }
