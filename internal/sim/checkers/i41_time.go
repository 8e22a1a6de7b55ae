package checkers

import "github.com/jraft-go/jraft/raft"

// SawTime checks the timestamp that a state machine sees for an entry (invariant I41). It must be the latest time that
// any leader assigned to this entry or an earlier one. So timestamps never decrease, and are the same on all members,
// even after restarts, snapshot installs and restores of the group's earlier backups.
//
// In a group with members of another Raft library, all timestamps must be zero.
func (h *History) SawTime(m *Member, e *raft.Entry) {
	want := h.committed[e.Index-1].latest
	h.Check(e.Time.Equal(want) && want.IsZero() == h.limits.Foreign, "I41 time never falls",
		"m%d: the state machine sees %v at %d, not %v", m.Index, e.Time, e.Index, want)
}
