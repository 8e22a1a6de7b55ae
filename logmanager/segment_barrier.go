package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps an old segment from being deleted while a truncation record in a newer segment depends on it.
//
// Replay can normally start at any segment, because each begins with a checkpoint that has the term and index of every
// group's last entry. But suppose that a later record truncates the log to before that entry. In format version 1, the
// record has only an index (dialect.cutsByIndex). Replay then needs the older segment to find the term of the new last
// entry.

// barrier records that one segment can't be replayed without an older one. Segment number b.upTo has a truncation or
// reset record that removes entries as far back as segment number b.after. So no segment in (b.after, b.upTo] may
// become the oldest of the log.
type barrier struct{ after, upTo uint64 }

// barriers lists the ranges of segments that can't be replayed without an older segment. It is sorted by the end of the
// range.
type barriers []barrier

// addBarrier must be called before a truncation or reset shortens g's log to the given index, which must be at least
// g.base.Index. In format version 1, replaying that operation needs the segment with the first removed entry.
// addBarrier keeps that segment from being deleted before the current one.
func (s *Shared) addBarrier(g *sharedGroup, last raft.Index) {
	if !s.dialect.cutsByIndex || last >= g.last.Index {
		return
	}
	if first := s.segments[g.extents[g.extentOf(last+1)].in(s.segments)]; first != s.last() {
		s.barriers = append(s.barriers, barrier{first.number, s.last().number})
	}
}

// before returns the highest segment number, at most n, from which the log can be replayed without any older segment.
// One backward pass is enough, because the list is sorted and n only decreases.
func (all barriers) before(n uint64) uint64 {
	for _, b := range slices.Backward(all) {
		if b.after < n && n <= b.upTo {
			n = b.after
		}
	}
	return n
}

// from returns the dependencies between segments (barriers) that remain once the given segment is the oldest of the
// log.
func (all barriers) from(first uint64) barriers {
	return slices.DeleteFunc(all, func(b barrier) bool { return b.upTo <= first })
}
