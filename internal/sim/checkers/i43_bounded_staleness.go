package checkers

import (
	"sort"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const staleness = "I43 bounded staleness"

// MayBeStale is I43: a read that allows a staleness of d sees everything that was acknowledged anywhere up to d before
// it began. The caller computes that moment, since, from the rate of the reader's clock.
//
// The checker demands a little more: everything that any leader had committed by then. MayBeStale itself checks
// nothing. It sets the bounds that the checkers of I20 and I23 apply to the read.
func (h *History) MayBeStale(o *Op, since time.Duration) {
	o.Stale, o.Floor = true, 0
	o.Committed = raft.Index(sort.Search(len(h.committed), func(i int) bool {
		return h.committed[i].at > since
	}))
	for i := o.Committed; i > 0 && o.Floor == 0; i-- {
		if w := h.writeAt(i); w != nil && w.Key == o.Key {
			o.Floor = i
		}
	}
}

// writeAt returns the write that was committed at an index, or nil if that entry is not a write.
func (h *History) writeAt(i raft.Index) *Op {
	serial := h.committed[i-1].serial
	if serial == 0 {
		return nil
	}
	return h.ops[serial-1]
}
