package apply

import "github.com/jraft-go/jraft/raft"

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
	// ring caches recent results, with that of log index i at ring[i%len(ring)]. It is allocated on demand.
	ring []kept
	// lo and hi are the first and the last log index whose result is cached. The cache is empty if lo > hi.
	lo, hi raft.Index
	// runs records the index at which each recent term begins, oldest first. It has at most keptRuns elements.
	runs []run
}

type kept struct {
	term  raft.Term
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

func (h *history) at(i raft.Index) *kept { return &h.ring[i%raft.Index(len(h.ring))] }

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
	if h.lo > h.hi {
		h.lo = id.Index
	}
	if id.Index-h.lo >= raft.Index(len(h.ring)) {
		if len(h.ring) < keptResults {
			h.grow()
		} else {
			h.lo++
		}
	}
	h.hi = id.Index
	*h.at(id.Index) = kept{id.Term, value}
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
	if h.keeping && h.lo <= at.Index && at.Index <= h.hi {
		k := h.at(at.Index)
		return k.value, k.term == at.Term, term
	}
	return nil, false, term
}
