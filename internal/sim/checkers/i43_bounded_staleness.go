package checkers

import (
	"sort"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const staleness = "I43 bounded staleness"

// MayBeStale marks o as a read with bounded staleness (invariant I43). The read need only see the entries committed by
// the given time. That is slightly stricter than the public API, which promises only the writes acknowledged by then.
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
