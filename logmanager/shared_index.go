package logmanager

import (
	"slices"
	"sort"

	"github.com/jraft-go/jraft/raft"
)

// groupLog is the in-memory index of one group's log. A shallow copy is an immutable view, because the elements of
// its slices are never overwritten.
type groupLog struct {
	state
	runs           runs
	configurations []raft.Entry
	damage         error // why the log is lost, or nil if it is intact

	extents []extent
	// extentBytes is the total encoded size of the entries that the extents point to.
	extentBytes int64
	// added is the running total of the encoded sizes of the appended entries, modulo 2^32. Compaction does not reduce
	// it. Only differences between its values are used.
	added uint32
	// lastExtentEnd is the end of the last byte range in extents, as an offset across all segment files. An entry
	// stored beyond it starts a new range.
	lastExtentEnd uint64
}

// firstOf returns the Raft index of the first entry in l.extents[n]. If n is out of range, it returns the index after
// the log's last entry.
func (l *groupLog) firstOf(n int) raft.Index {
	if n >= len(l.extents) {
		return l.last.Index + 1
	}
	return l.last.Index - raft.Index(distance(l.extents[n].first.value(), uint64(l.last.Index)))
}

// bytesOf returns the encoded size of the entries that l.extents[n] points to.
func (l *groupLog) bytesOf(n int) int64 {
	after := l.added
	if n+1 < len(l.extents) {
		after = l.extents[n+1].before
	}
	return int64(after - l.extents[n].before)
}

// extentOf returns n such that l.extents[n] has the disk location of entry i. The entry must be in the log.
func (l *groupLog) extentOf(i raft.Index) int {
	return sort.Search(len(l.extents), func(n int) bool { return l.firstOf(n) > i }) - 1
}

// idAt returns the term and index of entry i. The entry must be in the log, or be the last one that was compacted.
func (l *groupLog) idAt(i raft.Index) raft.LogID {
	if i == l.base.Index {
		return l.base
	}
	return raft.LogID{Term: l.runs.termAt(i), Index: i}
}

// bytes estimates the size of the uncompacted entries. Sizes are stored per run of entries, so a partly compacted run
// is prorated.
func (l *groupLog) bytes() int64 {
	if len(l.extents) == 0 {
		return 0
	}
	first := l.firstOf(0)
	compacted, all := int64(l.base.Index+1-first), int64(l.firstOf(1)-first)
	return l.extentBytes - l.bytesOf(0)*compacted/all
}

func (l *groupLog) sizes() []SizeMark {
	if len(l.extents) == 0 {
		return nil
	}
	marks, total := []SizeMark{{l.base.Index, 0}}, l.bytes()-l.extentBytes
	for n := range l.extents {
		total += l.bytesOf(n)
		if total-marks[len(marks)-1].Total >= sizeStep || n == len(l.extents)-1 {
			marks = append(marks, SizeMark{l.firstOf(n+1) - 1, total})
		}
	}
	return marks
}

// place is the location of an entry on disk.
type place struct {
	segment *segment
	// batch and frame are the file offsets of the enclosing batch and of the encoded entry.
	batch, frame int64
}

// extend adds entry e, stored at p, to the group's in-memory index. A nonzero spanBytes makes the index sparse: it
// records at most one position per spanBytes of a segment.
func (l *groupLog) extend(e *raft.Entry, p place, spanBytes int64) {
	size, start := e.FrameBytes(), p.segment.start
	at := start + uint64(p.frame)
	if spanBytes > 0 {
		at = start + uint64(p.batch)
	}
	if at > l.lastExtentEnd {
		l.extents = append(l.extents, extent{lowBits(uint64(e.Index)), lowBits(at), l.added})
		l.lastExtentEnd = min(at+uint64(spanBytes), start+uint64(p.segment.size))
	}
	if spanBytes == 0 {
		l.lastExtentEnd = at + uint64(size)
	}
	l.extentBytes, l.added = l.extentBytes+int64(size), l.added+uint32(size)
	if e.Term != l.last.Term || len(l.runs) == 0 {
		l.runs = l.runs.extend(e.Index, e.Term)
	}
	l.last = e.ID()
	if e.Kind == raft.EntryConfiguration {
		// Make a deep copy of the entry by encoding and decoding it, which can't fail.
		if own, _, err := raft.DecodeFrame(e.AppendFrame(nil)); err == nil {
			l.configurations = append(l.configurations, own)
		}
	}
}

// reset removes all entries. The log continues after id.
func (l *groupLog) reset(id raft.LogID) {
	l.base, l.last = id, id
	l.runs, l.configurations, l.extents = nil, nil, nil
	l.extentBytes, l.lastExtentEnd = 0, 0
}

// cut truncates the log after the given entry. During replay, that entry may precede the log's start, because its
// segment was deleted.
func (l *groupLog) cut(last raft.LogID) {
	if last.Index <= l.base.Index {
		l.reset(last)
		return
	}
	n := l.extentOf(last.Index) + 1
	removed := l.sumBytes(n, len(l.extents))
	l.extentBytes, l.added, l.lastExtentEnd = l.extentBytes-removed, l.added-uint32(removed), 0
	l.extents, l.runs = slices.Clip(l.extents[:n]), slices.Clip(l.runs.truncate(last.Index+1))
	l.configurations = slices.DeleteFunc(slices.Clone(l.configurations), func(e raft.Entry) bool {
		return e.Index > last.Index
	})
	l.last = last
}

// compact removes the entries up to and including the given index, which must be in the log.
func (l *groupLog) compact(to raft.Index) {
	if to == l.last.Index {
		l.reset(l.last)
		return
	}
	n := l.extentOf(to + 1)
	l.extentBytes -= l.sumBytes(0, n)
	l.extents = l.extents[n:]
	if 8*n >= len(l.extents) {
		// Enough elements were dropped to make it worth copying the rest, so that the old array can be freed.
		l.extents = slices.Clone(l.extents)
	}
	l.base = l.idAt(to)
	l.runs = l.runs.compact(to, l.last.Index)
	l.configurations = slices.DeleteFunc(slices.Clone(l.configurations), func(e raft.Entry) bool {
		return e.Index <= to
	})
}

// sumBytes returns the encoded size of the entries that l.extents[from:to] point to.
func (l *groupLog) sumBytes(from, to int) (sum int64) {
	for n := from; n < to; n++ {
		sum += l.bytesOf(n)
	}
	return sum
}
