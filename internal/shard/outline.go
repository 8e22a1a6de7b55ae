package shard

import (
	"slices"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// outline is what a group's log will be after the writes so far, without the entries' data. That is
// enough to check all that a store demands of the next write.
type outline struct {
	group      raft.GroupID
	term       raft.Term // of the hard state
	base, last raft.LogID
	runs       []logmanager.Run
}

func newOutline(group raft.GroupID, s *logmanager.Stored) outline {
	return outline{group, s.HardState.Term, s.Base, s.Last, slices.Clone(s.Runs)}
}

// follow checks a write, and carries it out.
func (o *outline) follow(w *logmanager.Write) {
	invariant.Check(w.Group == o.group, "a member writes to the log of its own group")
	if h := w.HardState; h != nil {
		invariant.Check(h.Term >= o.term && len(h.Vote) <= raft.MaxIDBytes,
			"a hard state has no earlier term, and a peer id as its vote", uint64(o.term), uint64(h.Term))
		o.term = h.Term
	}
	if r := w.Reset; r != (raft.LogID{}) {
		invariant.Check(r.Index >= max(o.base.Index, 1) && r.Term >= o.base.Term && r.Term <= o.term,
			"a reset is between the base and the hard state", uint64(r.Term), uint64(r.Index))
		o.base, o.last, o.runs = r, r, nil
	}
	if from := w.Truncate; from != 0 && from <= o.last.Index {
		invariant.Check(from > o.base.Index, "a truncation is above the base", uint64(from))
		o.last = o.id(from - 1)
		o.runs = slices.DeleteFunc(o.runs, func(r logmanager.Run) bool { return r.First >= from })
	}
	for i := range w.Entries {
		o.extend(&w.Entries[i])
	}
	if to := w.Compact; to > o.base.Index {
		invariant.Check(to <= o.last.Index, "a compaction ends within the log", uint64(to))
		o.base = o.id(to)
		o.runs = slices.DeleteFunc(o.runs, func(r logmanager.Run) bool { return r.First <= to })
	}
}

func (o *outline) extend(e *raft.Entry) {
	follows := e.Index == o.last.Index+1 && e.Term >= o.last.Term && e.Term <= o.term
	invariant.Check(follows && len(e.Data) <= raft.MaxFrameData,
		"an entry follows the last one, and fits into a frame",
		uint64(o.last.Term), uint64(o.last.Index), uint64(e.Term), uint64(e.Index))
	if e.Term != o.last.Term {
		o.runs = append(o.runs, logmanager.Run{First: e.Index, Term: e.Term})
	}
	o.last = e.ID()
}

// id identifies the base or an entry. Those before the first run have the term of the base.
func (o *outline) id(i raft.Index) raft.LogID {
	for _, r := range slices.Backward(o.runs) {
		if r.First <= i {
			return raft.LogID{Term: r.Term, Index: i}
		}
	}
	return raft.LogID{Term: o.base.Term, Index: i}
}
