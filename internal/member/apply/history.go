package apply

import "github.com/jraft-go/jraft/raft"

const (
	// keptResults is how many results are kept for forwarded commands whose log position is still unknown. On a busy
	// machine, the leader's reply can arrive after a whole replication window of small entries has been applied.
	keptResults  = 1 << 15
	firstResults = 1 << 4  // the initial size of the ring
	spareResults = 1 << 12 // the largest ring that is kept for reuse
	keptRuns     = 64
)

// history remembers the terms of recently applied entries and, while KeepResults is on, their results.
type history struct {
	keeping bool
	ring    []kept     // indexed by log index modulo its length; allocated on demand
	lo, hi  raft.Index // the ring holds exactly lo..hi, and is empty if lo > hi
	runs    []run      // the terms of recent entries, oldest first; at most keptRuns
}

type kept struct {
	term  raft.Term
	value any
}

// run is a sequence of applied entries with the same term, from first up to the next run.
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

// lookup returns the result of an entry. known is false if the result is no longer kept, or if a different entry was
// applied at that index. term is the term of the entry that was applied there, or 0 if that is unknown.
func (h *history) lookup(at raft.LogID) (value any, known bool, term raft.Term) {
	for i, r := range h.runs {
		if r.first > at.Index {
			break
		}
		term = r.term
		// The terms of the entries that a snapshot has replaced are unknown, but no later than the term of the
		// snapshot's last entry. If the command was appended in that same term, one leader wrote both entries, so the
		// snapshot covers the command (§5.3, Log Matching).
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
