package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The checkers regard a gap as the no-op entries that it stands for, so every invariant of Raft applies to it.

// markers records the gaps that leaders announce, and checks that each was requested, and that no stored entry could be
// mistaken for a part of one (invariant I36).
func (h *History) markers(s *step) {
	log := &s.m.Current
	for _, e := range s.out.Write.Entries {
		before := log.inForce(e.Index - 1).SkipTo
		h.Check(e.Term != before.Term || e.Index > before.Index, "I36 restored whole",
			"m%d stores the entry %v within the gap up to %v", s.m.Index, e.ID(), before)
		if k := log.inForce(e.Index); k.Index == e.Index && k.SkipTo.Index != 0 {
			h.Check(k.SkipTo.Term == e.Term && slices.Contains(log.skipRequests(e.Index), k.SkipTo.Index), "I36 restored whole",
				"m%d: entry %v announces a gap up to %v, which no restore has requested", s.m.Index, e.ID(), k.SkipTo)
			h.gaps[k.SkipTo] = e.Index
		}
	}
}

// skipRequests returns the indexes above i to which restores have asked the author of entry i to skip.
func (s *Shadow) skipRequests(i raft.Index) (list []raft.Index) {
	for n := i - 1; n > 0 && s.TermAt(n) == s.TermAt(i); n-- {
		if chunk, err := message.DecodeRestoreChunk([]byte(s.log[n-1].chunkHead)); err == nil && chunk.SkipTo() > i {
			list = append(list, chunk.SkipTo())
		}
	}
	return list
}

// snapshotFor returns the last entry that a snapshot must cover if the log begins after base.
func (h *History) snapshotFor(base raft.LogID) raft.LogID {
	if marker, gap := h.gaps[base]; gap {
		base.Index = marker
	}
	return base
}

// compacted returns the last entry for which a log depends on a snapshot.
func (h *History) compacted(s *Shadow) raft.Index {
	if s.base == 0 {
		return 0
	}
	return h.snapshotFor(raft.LogID{Term: s.TermAt(s.base), Index: s.base}).Index
}

// noopAfter returns a skipped entry that follows x.
func (x *slot) noopAfter(term raft.Term) slot {
	return slot{term: term, kind: raft.EntryNoop, config: x.config, chain: Mix(x.chain ^ uint64(term))}
}

// skipRequested checks a leader that requests the snapshot with which its log skips without a gap (invariant I36). It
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
		x := before.noopAfter(to.Term)
		h.committed = append(h.committed, commitment{slot: x, leaderTerm: to.Term, latest: before.latest, at: h.Now})
	}
}
