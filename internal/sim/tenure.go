package sim

// findWork gives a member work that only the leader may do, a while after it has started.
func (m *member) findWork() {
	l := &m.c.swarm.Leases
	works, when := m.leaseDraw.Chance(l.Work), m.leaseDraw.Wait(2*m.c.swarm.Election)
	if works {
		m.after(when, func() {
			m.levels.WantsTenure = l.Work > 0 // the work may have been called off
			m.tellWorking(false)
		})
	}
}

func (m *member) tellWorking(now bool) {
	m.levels.Working = now
	m.arrived()
}

// mayWork reports whether the member may do leader-only work: package member allows it, and the lease is valid on the
// member's clocks.
func (m *member) mayWork() bool { return m.tenure.Term != 0 && m.HoldsLease() }

// beginTenure starts the leader-only work if it is allowed, like node.WhileLeading.
func (m *member) beginTenure() {
	if m.Tenure || !m.mayWork() {
		return
	}
	s, applied := &m.Status, m.snapshots.Applier.Applied()
	m.c.check(applied > 0 && m.Current.TermAt(applied) == s.Term, "I44 one tenure at a time",
		"m%d begins to work before it has applied an entry of its term", m.Index)
	m.Tenure = true
	m.note("tenure", uint64(s.Term))
	m.c.report.Leases.Tenures++
	m.c.history.TenureBegins(m.Member)
	m.after(0, func() { m.tellWorking(true) })
}

// endTenure ends the leader-only work once the lease is over. A paused member does that late, but the checkers
// already count its work as ended. The work returns a little later.
func (m *member) endTenure() {
	if !m.Tenure || m.mayWork() {
		return
	}
	m.Tenure = false
	m.note("tenure ends")
	m.after(m.leaseDraw.Wait(m.c.swarm.Election/4), func() {
		if !m.Tenure {
			m.tellWorking(false)
		}
	})
}
