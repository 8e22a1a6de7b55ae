package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// snapshotsMonotonic checks invariant I27 (§7): a member may compact or reset its log only up to a snapshot that is
// durable on its disk. Installing a snapshot must not discard later committed entries, or move the state machine
// backward.
func (h *History) snapshotsMonotonic(s *step) {
	const name = "I27 snapshots never go back"
	a, b, w := &s.before, &s.after, &s.out.Write
	if w.Reset.Index > 0 {
		h.Check(slices.Contains(s.m.snapshots, w.Reset) || slices.Contains(s.m.snapshots, h.snapshotFor(w.Reset)), name,
			"m%d resets its log to %v without a durable snapshot", s.m.Index, w.Reset)
		h.Check(w.Reset.Index >= a.Committed && w.Reset.Index >= h.compacted(&s.m.Current), name,
			"m%d resets its log to %v, although it begins after %d and is committed up to %d", s.m.Index,
			w.Reset, s.m.Current.base, a.Committed)
	}
	h.Check(w.Compact <= s.m.newestSnapshot, name,
		"m%d compacts its log up to %d, and its newest snapshot is at %d", s.m.Index, w.Compact,
		s.m.newestSnapshot)
	h.Check(w.Compact <= s.m.Durable.Last() && w.Compact <= b.Applied, name,
		"m%d compacts its log up to %d, durable up to %d, applied up to %d", s.m.Index, w.Compact,
		s.m.Durable.Last(), b.Applied)
	if r := s.out.Restore; r != nil {
		h.Check(slices.Contains(s.m.snapshots, r.Last), name,
			"m%d restores a snapshot at %v, which it does not have", s.m.Index, r.Last)
		// After snapshot damage, a member may lack entries between its applied index and the start of its log. It may
		// then load a snapshot at or below its commit index.
		compacted := h.compacted(&s.m.Current)
		lacked := (a.Applied < compacted || a.LacksState) && r.Last.Index >= compacted
		h.Check(lacked || (r.Last.Index > a.Committed &&
			r.Configuration.Index >= h.configurationAt(a.Committed)), name,
			"m%d has committed up to %d and goes back to a snapshot at %v", s.m.Index, a.Committed, r.Last)
	}
	h.Check((b.First >= a.First || w.Rewind) && b.Applied >= a.Applied &&
		b.Snapshot.Last.Index <= s.m.newestSnapshot && b.Snapshot.Last.Index >= a.Snapshot.Last.Index,
		name, "m%d: first entry %d, then %d; applied %d, then %d; snapshot %d, then %d of %d", s.m.Index,
		a.First, b.First, a.Applied, b.Applied, a.Snapshot.Last.Index, b.Snapshot.Last.Index,
		s.m.newestSnapshot)
}

// Published notes that a snapshot is durable on a member's disk, whether taken there or installed.
func (h *History) Published(m *Member, meta raft.SnapshotMeta) {
	h.described(m, meta)
	h.Check(meta.Mark || !m.Witness, NoState, "m%d has a snapshot with a state at %v", m.Index,
		meta.Last)
	m.snapshots = append(m.snapshots, meta.Last)
	m.newestSnapshot = max(m.newestSnapshot, meta.Last.Index)
}

// SnapshotRecovered checks that a member restarts from its newest durable snapshot, with no gap before its log. A
// member with a damaged snapshot is exempt.
//
// passedOver is the damaged snapshot, if the member skipped one. The member may still reset its log to that snapshot's
// index.
func (h *History) SnapshotRecovered(m *Member, meta, passedOver raft.SnapshotMeta, damaged bool) {
	h.skipped(m, passedOver.Last)
	i := meta.Last.Index
	h.Check(damaged || i >= m.newestSnapshot, "I27 snapshots never go back",
		"m%d restarts from the snapshot at %d, and the one at %d was durable", m.Index, i,
		m.newestSnapshot)
	h.Check(damaged || h.compacted(&m.Durable) <= i, "I27 snapshots never go back",
		"m%d restarts with a log that begins after %d, and a snapshot at %d", m.Index, m.Durable.base, i)
	if had := m.newestSnapshot; i < had && m.Durable.chain(had) != h.committed[had-1].chain {
		// The member has lost entries: they were in its damaged snapshot, and are not in its log.
		h.forgets(m)
	}
	m.newestSnapshot, m.snapshots = i, []raft.LogID{meta.Last, passedOver.Last}
}
