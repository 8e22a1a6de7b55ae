package logmanager

import (
	"math"
	"slices"
	"sort"

	"github.com/jraft-go/jraft/raft"
)

// groupLog is what a shared log knows of one group. A copy that was made between two batches does
// not change: no element of its slices is written again.
type groupLog struct {
	state
	runs           runs
	configurations []raft.Entry
	extents        []extent
	extentBytes    int64 // their sum
	damage         error // why the log is lost; nil: it is sound
}

// extent is a row of frames in one batch. It has the entries from first up to the next extent, and
// maybe truncated ones after them. With many groups there is nearly one for each entry, so it keeps
// only the low halves of the index and of the segment's number.
type extent struct{ first, segment, at, bytes uint32 }

// maxEntries is how many entries of a group those halves can tell apart, with a margin.
const maxEntries = math.MaxInt32

// in returns the position of the extent's segment.
func (x extent) in(segments []*segment) int { return int(x.segment - uint32(segments[0].number)) }

// firstOf returns the first entry of extent n; after the last extent, the next entry of the log.
func (l *groupLog) firstOf(n int) raft.Index {
	if n >= len(l.extents) {
		return l.last.Index + 1
	}
	return l.last.Index - raft.Index(uint32(l.last.Index)-l.extents[n].first)
}

// extentOf returns the position of the extent that has an existing entry.
func (l *groupLog) extentOf(i raft.Index) int {
	return sort.Search(len(l.extents), func(n int) bool { return l.firstOf(n) > i }) - 1
}

// idAt returns the id of an existing entry, or of the base.
func (l *groupLog) idAt(i raft.Index) raft.LogID {
	if i == l.base.Index {
		return l.base
	}
	return raft.LogID{Term: l.runs.termAt(i), Index: i}
}

// bytes returns the size of the entries. Those of the first extent count as equally large.
func (l *groupLog) bytes() int64 {
	if len(l.extents) == 0 {
		return 0
	}
	first := l.firstOf(0)
	compacted, all := int64(l.base.Index+1-first), int64(l.firstOf(1)-first)
	return l.extentBytes - int64(l.extents[0].bytes)*compacted/all
}

func (l *groupLog) sizes() []SizeMark {
	if len(l.extents) == 0 {
		return nil
	}
	marks, total := []SizeMark{{l.base.Index, 0}}, l.bytes()-l.extentBytes
	for n, x := range l.extents {
		total += int64(x.bytes)
		if total-marks[len(marks)-1].Total >= sizeStep || n == len(l.extents)-1 {
			marks = append(marks, SizeMark{l.firstOf(n+1) - 1, total})
		}
	}
	return marks
}

// extend adds the entry that follows the last one. Its frame is at an offset of seg.
func (l *groupLog) extend(e *raft.Entry, seg *segment, at int64) {
	x := extent{uint32(e.Index), uint32(seg.number), uint32(at), uint32(e.FrameBytes())}
	if n := len(l.extents) - 1; n >= 0 && l.extents[n].segment == x.segment &&
		l.extents[n].at+l.extents[n].bytes == x.at {
		l.extents[n].bytes += x.bytes
	} else {
		l.extents = append(l.extents, x)
	}
	l.extentBytes += int64(x.bytes)
	l.runs, l.last = l.runs.extend(e.Index, e.Term), e.ID()
	if e.Kind == raft.EntryConfiguration {
		if own, _, err := raft.DecodeFrame(e.AppendFrame(nil)); err == nil { // always
			l.configurations = append(l.configurations, own)
		}
	}
}

// reset removes all entries; the next one follows id.
func (l *groupLog) reset(id raft.LogID) {
	l.base, l.last = id, id
	l.runs, l.configurations, l.extents, l.extentBytes = nil, nil, nil, 0
}

// cut removes the entries after last. During a replay that may be before the base, if the segments
// with those entries are gone.
func (l *groupLog) cut(last raft.LogID) {
	if last.Index <= l.base.Index {
		l.reset(last)
		return
	}
	n := l.extentOf(last.Index) + 1
	l.extentBytes -= sumBytes(l.extents[n:])
	l.extents, l.runs = slices.Clip(l.extents[:n]), slices.Clip(l.runs.truncate(last.Index+1))
	l.configurations = cutFrom(l.configurations, func(e raft.Entry) bool {
		return e.Index > last.Index
	})
	l.last = last
}

// compact removes the entries up to an existing one, which becomes the base.
func (l *groupLog) compact(to raft.Index) {
	if to == l.last.Index {
		l.reset(l.last)
		return
	}
	n := l.extentOf(to + 1)
	l.extentBytes -= sumBytes(l.extents[:n])
	if l.extents = l.extents[n:]; 8*n >= len(l.extents) {
		l.extents = slices.Clone(l.extents) // frees enough to be worth the copy
	}
	l.base = l.idAt(to)
	l.runs = l.runs.compact(to, l.last.Index)
	l.configurations = slices.DeleteFunc(slices.Clone(l.configurations), func(e raft.Entry) bool {
		return e.Index <= to
	})
}

func sumBytes(extents []extent) (n int64) {
	for _, x := range extents {
		n += int64(x.bytes)
	}
	return n
}
