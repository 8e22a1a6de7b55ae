package checkers

// Kept is I96: a log that several groups share keeps each group's durable data, wherever it moves that data and
// whenever the power fails.
//
// The checker gets the member's part of such a log, while no write of the member is in flight.
func (h *History) Kept(m *Member, got Shadow) {
	d := &m.Durable
	h.Check(got.Same(d) && got.base >= d.reset && got.base <= d.base, "I96 a move loses nothing",
		"m%d of %s finds %v and the entries %d..%d; durable were %v and %d..%d", m.Index,
		h.limits.Group, got.Hard, got.base+1, got.Last(), d.Hard, d.base+1, d.Last())
}
