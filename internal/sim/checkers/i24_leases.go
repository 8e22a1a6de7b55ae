package checkers

// leases is I24 (thesis §6.4.1): while a leader holds a lease, no other member leads in a later term. A paused member
// may learn late that it has won an earlier term, which is harmless.
//
// The checker tests for a lease as the member's users would, with the published state and the member's own clocks. A
// paused or suspended member has published nothing new, but its clocks have moved on.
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
