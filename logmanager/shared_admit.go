package logmanager

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Admit removes invalid writes from batch, in place, and returns the rest. This keeps a bug in one group from making
// Write fail for all groups.
//
// A write is invalid if it is inconsistent with its group's log, or follows an invalid write of the same group. Admit
// calls refuse for each such write before removing it. Don't call Admit again for a batch that is retried after
// [ErrAgain].
func (s *Shared) Admit(batch []Write, refuse func(w *Write, err error)) []Write {
	defer clear(s.admitted)
	var refused []int
	for i := range batch {
		w := &batch[i]
		o, ok := s.admitted[w.Group]
		if !ok {
			o = projectLog(w.Group, s.byID[w.Group])
		}
		err := o.apply(w, s.dialect)
		s.admitted[w.Group] = o
		if err != nil {
			refuse(w, err)
			refused = append(refused, i)
		}
	}
	if len(refused) == 0 {
		return batch
	}
	n := 0
	for i := range batch {
		if _, found := slices.BinarySearch(refused, i); !found {
			batch[n] = batch[i]
			n++
		}
	}
	clear(batch[n:])
	return batch[:n]
}

// projectedLog is the state that a group's log would have after some writes. It has just enough detail to validate the
// next write.
type projectedLog struct {
	term       raft.Term
	base, last raft.LogID
	// runs holds the entries' terms, run-length encoded. It shares memory with groupLog.runs, but is clipped so that an
	// append makes a copy.
	runs runs
	err  error // if not nil, all further writes of the group are rejected
}

// projectLog returns a summary of g's log, against which writes can be validated without changing g. g is nil if the
// group does not exist yet.
func projectLog(id raft.GroupID, g *sharedGroup) projectedLog {
	if g == nil {
		return projectedLog{err: id.Validate()}
	}
	return projectedLog{g.hard.Term, g.base, g.last, slices.Clip(g.runs), g.damage}
}

func (o *projectedLog) apply(w *Write, d *dialect) error {
	if w.empty() {
		return nil
	}
	if o.err == nil {
		if what := o.advance(w, d.maxEntries); what != "" {
			o.err = fmt.Errorf("log store: refused a write of group %s, which is a bug: %s", w.Group, what)
		}
	}
	return o.err
}

// advance validates the write w, and simulates its effect on the log. It returns the reason why w is invalid, or "" if
// it is valid.
func (o *projectedLog) advance(w *Write, maxEntries raft.Index) string {
	if hs := w.HardState; hs != nil {
		if hs.Term < o.term || len(hs.Vote) > raft.MaxIDBytes {
			return fmt.Sprintf("vote for %q in term %d, after term %d", hs.Vote, hs.Term, o.term)
		}
		o.term = hs.Term
	}
	if id := w.Reset; id != (raft.LogID{}) {
		if id.Index == 0 || (id.Index < o.base.Index && !w.Rewind) || id.Term < o.base.Term || id.Term > o.term {
			return fmt.Sprintf("reset to %v, the base is %v, the term is %d", id, o.base, o.term)
		}
		o.base, o.last, o.runs = id, id, nil
	}
	if from := w.Truncate; from != 0 && from <= o.last.Index {
		if from <= o.base.Index {
			return fmt.Sprintf("truncation from %d, the base is %v", from, o.base)
		}
		o.last = o.idAt(from - 1)
		o.runs = slices.Clip(o.runs.truncate(from))
	}
	for i := range w.Entries {
		e := &w.Entries[i]
		if e.Index != o.last.Index+1 || e.Index == 0 || e.Term < o.last.Term || e.Term > o.term {
			return fmt.Sprintf("entry %v follows entry %v, the term is %d", e.ID(), o.last, o.term)
		}
		if e.Kind < raft.EntryCommand || e.Kind > raft.EntrySession || len(e.Data) > raft.MaxFrameData {
			return fmt.Sprintf("entry %v has kind %d and %d bytes", e.ID(), e.Kind, len(e.Data))
		}
		if i == 0 || e.Term != o.last.Term {
			o.runs = o.runs.extend(e.Index, e.Term)
		}
		o.last = e.ID()
	}
	if o.last.Index-o.base.Index > maxEntries {
		return fmt.Sprintf("more than %d entries without a compaction", maxEntries)
	}
	if w.Compact > o.last.Index {
		return fmt.Sprintf("compaction up to %d, the last entry is %v", w.Compact, o.last)
	}
	o.base = o.idAt(max(w.Compact, o.base.Index))
	return ""
}

func (o *projectedLog) idAt(i raft.Index) raft.LogID {
	if i == o.base.Index {
		return o.base
	}
	return raft.LogID{Term: o.runs.termAt(i), Index: i}
}
