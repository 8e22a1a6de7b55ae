package checkers

// Kept checks that a log store shared by several groups has lost none of m's durable data (invariant I96), even after a
// power loss during garbage collection. The caller passes m's log as read from that store, while m has no write in
// flight.
func (h *History) Kept(m *Member, got Shadow) {
	d := &m.Durable
	h.Check(got.Same(d) && got.base >= d.reset && got.base <= d.base, "I96 a move loses nothing",
		"m%d of %s finds %v and the entries %d..%d; durable were %v and %d..%d", m.Index,
		h.limits.Group, got.Hard, got.base+1, got.Last(), d.Hard, d.base+1, d.Last())
}
