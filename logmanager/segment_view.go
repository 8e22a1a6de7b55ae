package logmanager

import (
	"slices"
	"sort"
	"sync"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// group is a group as the writer knows it: with everything in the stream, durable or not.
type group struct {
	id         raft.GroupID
	dirty      bool // it is in Segments.dirty
	needsPoint bool // the log was truncated after the last point: the next entry needs its own
	barriers   []barrier
	view
}

// state is what a state record says of a group.
type state struct {
	number     uint32 // of the group
	hard       raft.HardState
	base, last raft.LogID
}

// view is a group as readers see it. Its slices are only appended to. Truncation and compaction
// copy them, so that an existing view does not change.
type view struct {
	state
	runs           []Run
	configurations []raft.Entry
	points         []point
}

// point says where to find entries: those from first up to the next point are in this segment, in
// batches from at on. Truncated entries with the same indexes come before at.
type point struct {
	first   raft.Index
	at      int64 // offset of the batch's head
	segment *segment
}

// pointBytes is the minimum distance between two points of a group in the stream.
const pointBytes = 64 << 10

// pointIndex returns the index of the point from which the entry at i can be found. The entry must
// exist.
func (v *view) pointIndex(i raft.Index) int {
	n := sort.Search(len(v.points), func(n int) bool { return v.points[n].first > i }) - 1
	invariant.Check(n >= 0, "a point is at or before every entry", uint64(i))
	return n
}

// sizes returns the sizes of the group's entries as distances in the stream, which include what
// other groups wrote in between.
func (v *view) sizes() (marks []SizeMark) {
	total := int64(0)
	for i, p := range v.points {
		if i > 0 {
			before := v.points[i-1]
			total += p.at - before.at
			if p.segment != before.segment {
				total += before.segment.size - segmentHead
			}
		}
		if n := len(marks); n == 0 || total-marks[n-1].Total >= sizeStep {
			marks = append(marks, SizeMark{p.first - 1, total})
		}
	}
	return marks
}

// truncate removes the entries from an index on, which is above the base and not above the last
// one. The record of that is in seg.
func (g *group) truncate(from raft.Index, seg *segment) {
	g.addBarrier(from, seg)
	g.view.truncate(from)
	g.needsPoint = true
}

func (v *view) truncate(from raft.Index) {
	v.points = cutFrom(v.points, func(p point) bool { return p.first >= from })
	v.configurations = cutFrom(v.configurations, func(e raft.Entry) bool { return e.Index >= from })
	v.runs = cutFrom(v.runs, func(r Run) bool { return r.First >= from })
	v.last = v.base
	if from-1 > v.base.Index {
		v.last = raft.LogID{Term: v.runs[len(v.runs)-1].Term, Index: from - 1}
	}
}

// cutFrom returns a copy of s that ends before the first element for which removed returns true.
func cutFrom[T any](s []T, removed func(T) bool) []T {
	if i := slices.IndexFunc(s, removed); i >= 0 {
		return slices.Clone(s[:i])
	}
	return s
}

// extend adds an entry that follows the last one. Its batch is at an offset of seg.
func (g *group) extend(e *raft.Entry, seg *segment, at int64) {
	var near point // the last one, if e can be found from it
	if n := len(g.points); n > 0 && !g.needsPoint {
		near = g.points[n-1]
	}
	if near.segment != seg || at-near.at >= pointBytes {
		g.points = append(g.points, point{e.Index, at, seg})
		g.needsPoint = false
	}
	if n := len(g.runs); n == 0 || g.runs[n-1].Term != e.Term {
		g.runs = append(g.runs, Run{e.Index, e.Term})
	}
	if e.Kind == raft.EntryConfiguration {
		own, _, err := raft.DecodeFrame(e.AppendFrame(nil))
		if err == nil { // always: the frame was made or verified before
			g.configurations = append(g.configurations, own)
		}
	}
	g.last = e.ID()
}

// views are the groups as readers see them: what is durable. The lock is held only to copy a few
// words, never during I/O.
type views struct {
	mu      sync.RWMutex
	byGroup map[raft.GroupID]view
}

func (v *views) publish(g *group) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.byGroup[g.id] = g.view
}

// load returns a group's view; the zero view if there is no such group.
func (v *views) load(id raft.GroupID) view {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.byGroup[id]
}
