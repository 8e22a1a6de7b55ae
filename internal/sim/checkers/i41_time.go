package checkers

import "github.com/jraft-go/jraft/raft"

// SawTime checks the timestamp that a state machine sees for entry e (invariant I41). It must be the maximum of the
// timestamps of all entries up to e. So time never goes backward and is the same on all members, even after loading a
// snapshot or backup.
//
// A group shared with another Raft library has no timestamps, so there they must be zero.
func (h *History) SawTime(m *Member, e *raft.Entry) {
	want := h.committed[e.Index-1].latest
	h.Check(e.Time.Equal(want) && want.IsZero() == h.limits.Foreign, "I41 time never falls",
		"m%d: the state machine sees %v at %d, not %v", m.Index, e.Time, e.Index, want)
}
