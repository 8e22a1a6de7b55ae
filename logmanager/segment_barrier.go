package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps an old log segment from being deleted while a truncation record in a newer segment depends on it.
//
// Replay can normally start at any segment, because each begins with the term and index of every group's last entry.
// But in format version 1, a truncation record has only an index. Replay may need an older segment to find the term at
// that index.

// barrier is a range of segment numbers, (b.after, b.upTo], at which log replay can't start. Segment b.upTo truncates
// the log back into segment b.after, which replay therefore needs.
type barrier struct{ after, upTo uint64 }

// barriers lists the ranges of segments that can't be replayed without an older segment. It is sorted by the end of the
// range.
type barriers []barrier

// addBarrier must be called before g's log is cut back to the given index. It protects the segment
// with the first removed entry from deletion, because format version 1 needs it to replay the cut.
// The truncation or reset record must go into the segment that is the last one at the time of the call.
func (s *Shared) addBarrier(g *sharedGroup, last raft.Index) {
	last = max(last, g.base.Index) // a rewind removes no entry before the base
	if !s.dialect.cutsByIndex || last >= g.last.Index {
		return
	}
	if first := s.segments[g.extents[g.extentOf(last+1)].in(s.segments)]; first != s.last() {
		s.barriers = append(s.barriers, barrier{first.number, s.last().number})
	}
}

// before returns the highest segment number, at most n, at which log replay can start. The list is sorted, so one
// backward pass is enough.
func (all barriers) before(n uint64) uint64 {
	for _, b := range slices.Backward(all) {
		if b.after < n && n <= b.upTo {
			n = b.after
		}
	}
	return n
}

// from drops the barriers that end at or before the given segment number.
func (all barriers) from(first uint64) barriers {
	return slices.DeleteFunc(all, func(b barrier) bool { return b.upTo <= first })
}
