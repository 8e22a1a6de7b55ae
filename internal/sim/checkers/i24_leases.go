package checkers

// leases checks invariant I24 (thesis §6.4.1): while a leader holds a lease, no other member leads in a later term. A
// leader of an earlier term is harmless.
//
// Each lease is checked against its holder's own clocks, as it is for a lease read. So a lease can expire even while
// its holder is paused.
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
