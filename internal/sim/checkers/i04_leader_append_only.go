package checkers

// leaderAppendOnly checks invariant I4, Leader Append-Only (§5.3): a leader never overwrites or deletes entries in its
// log; it only appends new entries.
//
// It inspects every log write that a member requests, and also checks that no write leaves a gap in the log.
func (h *History) leaderAppendOnly(s *step) {
	w := &s.out.Write
	if s.leads() {
		h.Check(w.Truncate == 0, "I4 leader append-only",
			"m%d truncates its log from %d on while it leads term %d", s.m.Index, w.Truncate, s.after.Term)
	}
	next := s.m.Current.Last() + 1
	if w.Reset.Index > 0 {
		// A skip only appends: it resets the log to no-op entries that follow its last entry.
		appends := h.skips[w.Reset] == next-1 || h.gaps[w.Reset] == next-1
		h.Check((!s.leads() || appends) && w.Truncate == 0, "I4 leader append-only",
			"m%d resets its log to %v while it leads, or truncates it as well; its term is %d", s.m.Index,
			w.Reset, s.after.Term)
		next = w.Reset.Index + 1
	}
	if w.Truncate > 0 {
		h.Check(w.Truncate < next, "I4 leader append-only",
			"m%d truncates its log from %d on, its last entry is %d", s.m.Index, w.Truncate, next-1)
		next = w.Truncate
	}
	for i := range w.Entries {
		h.Check(w.Entries[i].Index == next, "I4 leader append-only", "m%d writes entry %d after %d",
			s.m.Index, w.Entries[i].Index, next-1)
		next++
	}
	if w.Seq == 0 {
		h.Check(w.HardState == nil && w.Truncate == 0 && len(w.Entries) == 0 && w.Reset.Index == 0 &&
			w.Compact == 0, "I4 leader append-only", "m%d asks for a write without a number", s.m.Index)
	}
}
