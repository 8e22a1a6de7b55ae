package apply

import "github.com/jraft-go/jraft/raft"

const (
	// keptResults is how many entries may be applied before a member learns where those are that it
	// forwarded: on a busy machine the leader's reply can arrive after a whole window of small ones.
	keptResults  = 1 << 15
	firstResults = 1 << 4  // what the ring begins with
	spareResults = 1 << 12 // the largest ring that is kept for reuse
	keptRuns     = 64
)

// history remembers recent entries: their terms, and their results while these are wanted.
type history struct {
	keeping bool
	ring    []kept     // by index modulo its length; nil until needed
	lo, hi  raft.Index // the ring holds exactly lo..hi; lo > hi: it is empty
	runs    []run      // the terms of recent entries, oldest first; at most keptRuns
}

type kept struct {
	term  raft.Term
	value any
}

// run is a series of applied entries of one term, from first up to the next run.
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
			*h.at(i) = kept{} // release the user's values
		}
	}
	if h.keeping != on {
		h.lo, h.hi = 1, 0
	}
	h.keeping = on
}

func (h *history) at(i raft.Index) *kept { return &h.ring[i%raft.Index(len(h.ring))] }

// grow doubles the ring.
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

// jump records that a snapshot has replaced the entries from next up to last.
func (h *history) jump(next raft.Index, last raft.LogID) {
	if h.keeping {
		h.keep(false)
		h.keep(true)
	}
	h.begin(run{next, 0})
	h.begin(run{last.Index, last.Term})
}

// lookup returns the result of an entry; known is false if it is no longer kept, or if another
// entry was applied at that index. It also returns the term of the entry that was applied there; 0:
// unknown.
func (h *history) lookup(at raft.LogID) (value any, known bool, term raft.Term) {
	for i, r := range h.runs {
		if r.first > at.Index {
			break
		}
		term = r.term
		// The terms that a snapshot has replaced are unknown, but not later than that of its last entry.
		// And if that entry is of the term in which the command was placed, the same leader wrote both,
		// so the snapshot covers the command (§5.3, Log Matching).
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
