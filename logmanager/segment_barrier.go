package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps old segments from being removed while replay needs them to interpret a truncation.
//
// Each segment begins with the state of every group, including the term and index of its last entry. So replay can
// normally start at any segment, once the earlier ones have no live entries. But a later record may truncate that last
// entry. If truncation records store only an index (dialect.cutsByIndex), the term of the new last entry can then be
// found only in an earlier segment.

// barrier is a range (after, upTo] of segment numbers, none of which may become the log's oldest segment. The reason is
// a truncation or reset record in segment upTo. It removes entries as far back as segment after, so it can't be
// replayed without that segment.
type barrier struct{ after, upTo uint64 }

// barriers lists the ranges of segments at which replay can't start, sorted by the end of the range.
type barriers []barrier

// addBarrier is called before a truncation or reset record removes g's entries after index last. If those entries begin
// in an older segment, and replay needs that segment to interpret the record, addBarrier ensures that it is kept as
// long as the record. last must be at least g.base.Index.
func (s *Shared) addBarrier(g *sharedGroup, last raft.Index) {
	if !s.dialect.cutsByIndex || last >= g.last.Index {
		return
	}
	if first := s.segments[g.extents[g.extentOf(last+1)].in(s.segments)]; first != s.last() {
		s.barriers = append(s.barriers, barrier{first.number, s.last().number})
	}
}

// before returns the highest segment number, at most n, at which replay can start: one that lies in no barrier's range.
// One backward pass over the sorted barriers is enough, because n only decreases.
func (all barriers) before(n uint64) uint64 {
	for _, b := range slices.Backward(all) {
		if b.after < n && n <= b.upTo {
			n = b.after
		}
	}
	return n
}

// from drops the barriers that become obsolete when the segments numbered below first are removed, and returns the
// rest.
func (all barriers) from(first uint64) barriers {
	return slices.DeleteFunc(all, func(b barrier) bool { return b.upTo <= first })
}
