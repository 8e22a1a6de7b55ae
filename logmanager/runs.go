package logmanager

import (
	"fmt"
	"sort"

	"github.com/jraft-go/jraft/raft"
)

// runs is the run-length encoding of a log's terms, oldest first. Even a log of millions of entries has only a
// handful of runs, so the term of any entry is known without reading the disk.
type runs []Run

func (r runs) termAt(i raft.Index) raft.Term {
	n := sort.Search(len(r), func(n int) bool { return r[n].First > i })
	return r[n-1].Term
}

func (r runs) extend(i raft.Index, term raft.Term) runs {
	if n := len(r); n > 0 && r[n-1].Term == term {
		return r
	}
	return append(r, Run{First: i, Term: term})
}

// truncate returns the runs that remain after entry i and all later entries are removed.
func (r runs) truncate(i raft.Index) runs {
	for n := len(r); n > 0 && r[n-1].First >= i; n-- {
		r = r[:n-1]
	}
	return r
}

// compact returns the runs that remain after the entries up to and including i are removed. The log ends at index
// last.
func (r runs) compact(i, last raft.Index) runs {
	if i >= last {
		return nil
	}
	for len(r) > 1 && r[1].First <= i+1 {
		r = r[1:]
	}
	if len(r) > 0 && r[0].First <= i {
		r = append(runs{{First: i + 1, Term: r[0].Term}}, r[1:]...)
	}
	return r
}

func (r runs) validate(base, last raft.LogID) error {
	if last.Index < base.Index {
		return fmt.Errorf("%w: the log ends at %d before its base %d",
			raft.ErrCorrupt, last.Index, base.Index)
	}
	if last.Index == base.Index {
		if len(r) != 0 || last != base {
			return fmt.Errorf("%w: an empty log has %d terms", raft.ErrCorrupt, len(r))
		}
		return nil
	}
	if len(r) == 0 || r[0].First != base.Index+1 || r[0].Term < base.Term ||
		r[len(r)-1].Term != last.Term {
		return fmt.Errorf("%w: the stored terms of the log do not match its first and last entries", raft.ErrCorrupt)
	}
	for n := 1; n < len(r); n++ {
		if r[n].First <= r[n-1].First || r[n].Term <= r[n-1].Term || r[n].First > last.Index {
			return fmt.Errorf("%w: the terms of the log are out of order", raft.ErrCorrupt)
		}
	}
	return nil
}
