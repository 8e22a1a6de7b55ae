package checkers

// Kept checks that a log shared by several groups still has all of m's durable data (invariant I96). That must hold
// even if the power fails while the log copies entries between segments.
//
// The second argument is m's part of the shared log, read while m has no write in flight.
func (h *History) Kept(m *Member, got Shadow) {
	d := &m.Durable
	h.Check(got.Same(d) && got.base >= d.reset && got.base <= d.base, "I96 a move loses nothing",
		"m%d of %s finds %v and the entries %d..%d; durable were %v and %d..%d", m.Index,
		h.limits.Group, got.Hard, got.base+1, got.Last(), d.Hard, d.base+1, d.Last())
}
