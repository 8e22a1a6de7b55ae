package checkers

// stateOrder checks that the log indexes in a member's status are ordered as follows (invariant I13, Figure 2, §7):
//
//	first <= snapshot+1, unless a gap lies between them
//	snapshot <= committed
//	applied <= committed <= last
//	durable <= last
//
// The entries up to the durable index must really be on disk, either in the log or covered by a snapshot.
func (h *History) stateOrder(s *step) {
	a := &s.after
	snap := a.Snapshot.Last.Index
	h.Check((h.compacted(&s.m.Current) <= snap || a.LacksState) && snap <= a.Committed && a.Applied <= a.Committed &&
		a.Committed <= a.Last.Index && a.Durable <= a.Last.Index, "I13 state order",
		"m%d: snapshot %d first %d applied %d committed %d durable %d last %d", s.m.Index, snap, a.First,
		a.Applied, a.Committed, a.Durable, a.Last.Index)
	log := s.m.Current.chain(a.Durable)
	// The entries that the member reports as durable must be on its disk. A member with a damaged snapshot is exempt,
	// because it still reports that snapshot's entries as durable; see internal/core/damaged_snapshot.go.
	h.Check(a.LacksState || h.durableChain(s.m, a.Durable) == log ||
		s.m.Durable.chain(a.Durable) == log, "I13 state order",
		"m%d counts %d as durable, its disk does not hold that", s.m.Index, a.Durable)
	h.Check(a.First == s.m.Current.base+1, "I13 state order",
		"m%d: the first entry is %d, and it compacted up to %d", s.m.Index, a.First, s.m.Current.base)
	h.Check(s.out.Committed == a.Committed, "I13 state order",
		"m%d: output and status have different commit indexes", s.m.Index)
}
