package apply

import (
	"sort"

	"github.com/jraft-go/jraft/raft"
)

const (
	// keptResults limits how many recent results are cached. A follower needs the cache because it may apply a
	// forwarded command before it learns the command's index from the leader. The limit covers a full replication
	// window of small entries.
	keptResults = 1 << 15
	// firstResults is the initial size of the ring buffer that caches recent results.
	firstResults = 1 << 4
	// spareResults limits the memory of an unused result cache. When caching is turned off, a buffer with more slots
	// than this is freed, and a smaller one is kept for reuse.
	spareResults = 1 << 12
	keptRuns     = 64
)

// history remembers the terms of recently applied entries and, while KeepResults is on, their results.
type history struct {
	keeping bool
	// ring caches recent results, with result number i at ring[i%len(ring)]. It is allocated on demand.
	ring []kept
	// lo and hi are the numbers of the first and the last cached result. The cache is empty if lo > hi. Unlike log
	// indexes, these numbers don't skip.
	lo, hi uint64
	// runs records the index at which each recent term begins, oldest first. It has at most keptRuns elements.
	runs []run
}

type kept struct {
	id    raft.LogID
	value any
}

// run records the first index and the term of a range of applied entries that all have the same term.
type run struct {
	first raft.Index
	term  raft.Term
}

func (h *history) keep(on bool) {
	switch {
	case on && h.ring == nil:
		h.ring = make([]kept, firstResults)
	case !on && len(h.ring) > spareResults:
		h.ring = nil
	case !on && h.keeping:
		for i := h.lo; i <= h.hi; i++ {
			// Clear the slot, so that the cached result can be garbage collected.
			*h.at(i) = kept{}
		}
	}
	if h.keeping != on {
		h.lo, h.hi = 1, 0
	}
	h.keeping = on
}

func (h *history) at(i uint64) *kept { return &h.ring[i%uint64(len(h.ring))] }

func (h *history) count() int { return int(h.hi + 1 - h.lo) }

// grow doubles the size of the ring buffer of cached results.
func (h *history) grow() {
	old := *h
	h.ring = make([]kept, 2*len(old.ring))
	for i := h.lo; i <= h.hi; i++ {
		*h.at(i) = *old.at(i)
	}
}

func (h *history) add(id raft.LogID, value any) {
	if n := len(h.runs); n == 0 || h.runs[n-1].term != id.Term {
		h.begin(run{id.Index, id.Term})
	}
	if !h.keeping {
		return
	}
	if h.count() == len(h.ring) {
		if len(h.ring) < keptResults {
			h.grow()
		} else {
			h.lo++
		}
	}
	h.hi++
	*h.at(h.hi) = kept{id, value}
}

func (h *history) begin(r run) {
	if n := len(h.runs); n == keptRuns {
		copy(h.runs, h.runs[1:])
		h.runs = h.runs[:n-1]
	}
	h.runs = append(h.runs, r)
}

// jump records that the entries in the range [next, last.Index] were skipped by restoring a snapshot.
func (h *history) jump(next raft.Index, last raft.LogID) {
	if h.keeping {
		h.keep(false)
		h.keep(true)
	}
	h.begin(run{next, 0})
	h.begin(run{last.Index, last.Term})
}

// lookup returns the cached result of the given entry, or false if it was evicted or another entry took that index. The
// last result is the term applied at that index, or 0 if unknown.
func (h *history) lookup(at raft.LogID) (value any, known bool, term raft.Term) {
	for i, r := range h.runs {
		if r.first > at.Index {
			break
		}
		term = r.term
		// The entry's term is unknown (0) if a snapshot has replaced it. The snapshot's last term can still show
		// whether the requested entry was applied: yes if it equals at.Term (§5.3, Log Matching), and no if it is
		// lower. In those two cases, return the snapshot's term.
		if term == 0 && i+1 < len(h.runs) && h.runs[i+1].term <= at.Term {
			term = h.runs[i+1].term
		}
	}
	if !h.keeping {
		return nil, false, term
	}
	n := sort.Search(h.count(), func(n int) bool { return h.at(h.lo+uint64(n)).id.Index >= at.Index })
	if k := h.at(h.lo + uint64(n)); n < h.count() && k.id == at {
		return k.value, true, term
	}
	return nil, false, term
}
