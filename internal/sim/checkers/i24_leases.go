package checkers

// leases is I24 (thesis §6.4.1): while a leader holds a lease, no other member leads in a later
// term. A member that stood still may learn late that it has won an earlier one. That has no
// effect.
//
// Whether a member holds one is asked as its own users would ask: by what it has published, and by
// its own clocks. A member that is paused or suspended has published nothing new, but its clocks
// have moved on.
func (h *History) leases(s *step) {
	const name = "I24 leases"
	if s.becomesLeader() {
		h.newestTerm = max(h.newestTerm, s.after.Term)
		for _, m := range h.members {
			h.Check(m.Status.Term >= s.after.Term || !m.holdsLease(), name,
				"m%d is elected in term %d, and m%d has a lease", s.m.Index, s.after.Term, m.Index)
		}
	}
	h.Check(h.newestTerm <= s.after.Term || !s.m.holdsLease(), name,
		"m%d has a lease in term %d, and term %d has a leader", s.m.Index, s.after.Term, h.newestTerm)
}

func (m *Member) holdsLease() bool { return m.HoldsLease != nil && m.HoldsLease() }
