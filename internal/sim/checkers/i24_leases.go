package checkers

// leases checks that while a leader holds a lease, no other member leads in a later term (I24, thesis §6.4.1). As in a
// real read, the holder's clocks decide when the lease expires. It can expire while the holder is paused.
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
