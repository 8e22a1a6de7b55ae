package checkers

import "github.com/jraft-go/jraft/raft"

// SawTime is I41, about the time of entries, which the paper does not have: it never falls, and
// every state machine sees the same time for the same entry, also after restarts, installs and
// restores of backups.
//
// So it must be the latest time that a leader has given to this entry or to one before it. A backup
// of the group changes nothing: it was taken at an earlier entry. In a group with members of
// another library entries have no time.
func (h *History) SawTime(m *Member, e *raft.Entry) {
	want := h.committed[e.Index-1].latest
	h.Check(e.Time.Equal(want) && want.IsZero() == h.limits.Foreign, "I41 time never falls",
		"m%d: the state machine sees %v at %d, not %v", m.Index, e.Time, e.Index, want)
}
