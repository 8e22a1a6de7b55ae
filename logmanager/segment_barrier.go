package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Each segment begins with the state of every group. So any segment can become the log's first, provided that no group
// has live entries in earlier segments. Replay then takes each group's base from the last entry recorded at the start
// of that segment. If dialect.cutsByIndex is set, no later record may truncate that entry, because the terms of the
// entries before it would be unknown.

// barrier forbids the log to begin with a segment whose number is in (after, upTo]. At the start of each such
// segment, a group's log ended with entries that a record in segment upTo later removed.
type barrier struct{ after, upTo uint64 }

// barriers are ordered by upTo.
type barriers []barrier

// addBarrier adds the barrier, if any, that is needed to remove g's entries after index last. It is called before the
// truncation or reset record is written to the last segment. The index must not be below g's base.
func (s *Shared) addBarrier(g *sharedGroup, last raft.Index) {
	if !s.dialect.cutsByIndex || last >= g.last.Index {
		return
	}
	if first := s.segments[g.extents[g.extentOf(last+1)].in(s.segments)]; first != s.last() {
		s.barriers = append(s.barriers, barrier{first.number, s.last().number})
	}
}

// before returns the highest segment number, at most n, that no barrier excludes. One backward pass is enough,
// because n only decreases.
func (all barriers) before(n uint64) uint64 {
	for _, b := range slices.Backward(all) {
		if b.after < n && n <= b.upTo {
			n = b.after
		}
	}
	return n
}

// from returns the barriers that still apply once the log begins with segment number first.
func (all barriers) from(first uint64) barriers {
	return slices.DeleteFunc(all, func(b barrier) bool { return b.upTo <= first })
}
