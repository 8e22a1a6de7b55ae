package checkers

import "github.com/jraft-go/jraft/raft"

// SawTime is I41, about the timestamps of entries, which the paper does not have. An entry's time never falls, and
// every state machine sees the same time for the same entry, also after restarts, installs and restores of backups.
//
// So the state machine must see the latest time that a leader has given to this entry or an earlier entry. Restoring a
// backup of the group does not change that time, because the backup was taken at an earlier entry. In a group with
// members of another library entries have no time.
func (h *History) SawTime(m *Member, e *raft.Entry) {
	want := h.committed[e.Index-1].latest
	h.Check(e.Time.Equal(want) && want.IsZero() == h.limits.Foreign, "I41 time never falls",
		"m%d: the state machine sees %v at %d, not %v", m.Index, e.Time, e.Index, want)
}
