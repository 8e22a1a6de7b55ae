package checkers

import "github.com/jraft-go/jraft/raft"

// skipRequested checks a leader that requests the snapshot with which its log skips ahead (invariant I36). The leader
// then commits entries without asking anybody. So its whole log must be committed, and no quorum may exist without it.
func (h *History) skipRequested(s *step) {
	if s.after.Committed >= h.Commit() {
		h.beforeSkip = 0
	}
	to := s.out.Skip
	if to.Index == 0 {
		return
	}
	last := s.m.Current.Last()
	h.Check(last == h.Commit() && to.Index > last, "I36 restored whole",
		"m%d skips from %d to %v, and the log is committed up to %d", s.m.Index, last, to, h.Commit())
	h.Check(!Quorum(h.Members(), func(id raft.PeerID) bool { return id != s.m.ID }), "I36 restored whole",
		"m%d skips to %v, and %v has a quorum without it", s.m.Index, to, h.Members())
	h.skips[to] = last
}

// skipped records that m has a durable snapshot with the given last entry. If that is the snapshot of a skip, the
// skipped indexes become committed no-op entries, to which all other checkers then hold every member.
func (h *History) skipped(m *Member, to raft.LogID) {
	from, requested := h.skips[to]
	if !requested || (to.Index <= h.Commit() && h.committed[to.Index-1].term == to.Term) {
		return
	}
	h.Check(from == h.Commit(), "I36 restored whole",
		"m%d skips from %d to %v, and meanwhile the log was committed up to %d", m.Index, from, to, h.Commit())
	h.beforeSkip = from
	for h.Commit() < to.Index {
		before := h.committed[h.Commit()-1]
		x := slot{term: to.Term, kind: raft.EntryNoop, config: before.config, chain: Mix(before.chain ^ uint64(to.Term))}
		h.committed = append(h.committed, commitment{slot: x, leaderTerm: to.Term, latest: before.latest, at: h.Now})
	}
}
