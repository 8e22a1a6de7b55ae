package sim

// findWork randomly decides whether the member's application wants to run leader-only work, as with node.WhileLeading.
// If so, it requests that after a random delay.
func (m *member) findWork() {
	l := &m.c.swarm.Leases
	works, when := m.leaseDraw.Chance(l.Work), m.leaseDraw.Wait(2*m.c.swarm.Election)
	if works {
		m.after(when, func() {
			// Check l.Work again, because the simulator may have disabled leader-only tasks since this callback was
			// scheduled.
			m.levels.WantsTenure = l.Work > 0
			m.tellWorking(false)
		})
	}
}

func (m *member) tellWorking(now bool) {
	m.levels.Working = now
	m.arrived()
}

// mayWork reports whether the application may run a leader-only task now, as with node.WhileLeading. The member must
// have reported that it is the exclusive leader, and its lease must still be valid.
func (m *member) mayWork() bool { return m.tenure.Term != 0 && m.HoldsLease() }

// beginTenure starts a simulated node.WhileLeading task, if the member leads and holds a lease.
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

// endTenure cancels the simulated node.WhileLeading task if the leader's lease has ended. The task takes a short random
// time to stop.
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
