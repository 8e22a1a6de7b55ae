package checkers

import "github.com/jraft-go/jraft/raft"

// SawTime checks that a state machine sees entry e with the highest timestamp of all entries up to e (invariant I41).
// Time thus never goes backward, and is the same on all members, even after a restore.
//
// In the compatibility mode for other Raft libraries, all timestamps must be zero.
func (h *History) SawTime(m *Member, e *raft.Entry) {
	want := h.committed[e.Index-1].latest
	h.Check(e.Time.Equal(want) && want.IsZero() == h.limits.Foreign, "I41 time never falls",
		"m%d: the state machine sees %v at %d, not %v", m.Index, e.Time, e.Index, want)
}
