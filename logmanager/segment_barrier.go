package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Each segment begins with the state of every group, so the log can begin with any segment before
// which no group has live entries. Replay then takes each group's last entry at that point for its
// base. In a dialect that cuts by index, no later record may go back beyond that entry: its term,
// and the terms before it, would be unknown.

// barrier says that the log can't begin with a segment above after and up to upTo: at the beginning
// of those, a group's log ended in entries that were removed later, in segment upTo.
type barrier struct{ after, upTo uint64 }

// barriers are ordered by upTo.
type barriers []barrier

// addBarrier is called before a record in the last segment removes a group's entries after index
// last, which is not below the base.
func (s *Shared) addBarrier(g *sharedGroup, last raft.Index) {
	if !s.dialect.cutsByIndex || last >= g.last.Index {
		return
	}
	if first := s.segments[g.extents[g.extentOf(last+1)].in(s.segments)]; first != s.last() {
		s.barriers = append(s.barriers, barrier{first.number, s.last().number})
	}
}

// before returns the newest segment, at most number n, that no barrier excludes. As n only falls,
// one pass from the last barrier is enough.
func (all barriers) before(n uint64) uint64 {
	for _, b := range slices.Backward(all) {
		if b.after < n && n <= b.upTo {
			n = b.after
		}
	}
	return n
}

// from returns the barriers that matter to a log that begins with segment first.
func (all barriers) from(first uint64) barriers {
	return slices.DeleteFunc(all, func(b barrier) bool { return b.upTo <= first })
}
