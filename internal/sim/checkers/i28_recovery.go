package checkers

import (
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// recoveryIsPrefix checks invariant I28, stable storage (§5): after a crash, a log store has all durable writes and a
// prefix of the writes that were in flight. The checker tries each prefix on its own copy of the log, until one
// matches.
//
// A crash may undo a compaction. It must not undo a durable reset of the whole log to a snapshot.
func (h *History) recoveryIsPrefix(m *Member, got Shadow, maybe []logmanager.Write) {
	could := m.Durable.Copy()
	same := func() bool {
		return got.Same(&could) && got.base >= could.reset && got.base <= could.base
	}
	if same() {
		return
	}
	for i := range maybe {
		w := maybe[i]
		if w.HardState != nil {
			could.Hard = *w.HardState
			if same() {
				return
			}
		}
		if w.Reset.Index > 0 {
			could.startOver(w.Reset, h)
			if same() {
				return
			}
		}
		if w.Truncate > 0 {
			could.truncate(w.Truncate)
			if same() {
				return
			}
		}
		for n := range w.Entries {
			could.Append(&w.Entries[n])
			if same() {
				return
			}
		}
		could.base = max(could.base, w.Compact)
		if same() {
			return
		}
	}
	h.fail("I28 recovery is a prefix",
		"m%d recovers %v and the entries %d..%d; durable were %v and entries up to %d, "+
			"and %d writes were in flight", m.Index, got.Hard, got.base+1, got.Last(), m.Durable.Hard,
		m.Durable.Last(),
		len(maybe))
}

// Shadow returns the checker's model of an empty log that starts after base. It fails the simulation unless base is
// committed, or is the end of a gap whose marker is committed.
func (h *History) Shadow(m *Member, hard raft.HardState, base raft.LogID) Shadow {
	s := Shadow{Hard: hard}
	at := h.snapshotFor(base)
	h.Check(at.Index <= h.Commit() &&
		(at.Index == 0 || h.committed[at.Index-1].term == at.Term), "I28 recovery is a prefix",
		"m%d: the log begins after %v, which was not committed", m.Index, base)
	s.startOver(base, h)
	return s
}

// Fetched checks that entries read from the disk are those that were written.
func (h *History) Fetched(m *Member, got []raft.Entry) {
	for i := range got {
		e := &got[i]
		h.Check(e.Index <= m.Durable.Last() && m.Durable.log[e.Index-1].term == e.Term &&
			m.Durable.log[e.Index-1].serial == Serial(e), "I28 recovery is a prefix",
			"m%d reads %v from its disk, and wrote another entry there", m.Index, e.ID())
	}
}
