package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// statusIsTrue is I40: what a member's status reports about others, and about its own membership, is true. Operators
// act on it: they remove a member that lost its log, and reinstall one of another group.
//
// The checker knows which machines are hostile, which directories have lost entries, and which
// machines were ever outside a committed configuration.
func (h *History) statusIsTrue(s *step) {
	const name = "I40 status tells the truth"
	for i := range s.after.Peers {
		p := &s.after.Peers[i]
		n := h.member(p.ID)
		h.Check(!p.LostLog || n.Hostile || h.forgot(p.ID, p.Incarnation), name,
			"m%d reports that %s has lost its log", s.m.Index, p.ID)
	}
	h.Check(!s.after.RolledBack || h.forgot(s.m.ID, s.m.startedAs), name,
		"m%d reports that it has forgotten what it had acknowledged", s.m.Index)
	h.Check(!s.after.Removed || slices.Contains(h.absent, s.m.ID), name,
		"m%d reports that it was removed, and never was", s.m.Index)
	for _, id := range s.after.MismatchedPeers {
		n := h.member(id)
		h.Check(n != nil && (n.Hostile || n.OtherPeers || s.m.OtherPeers), name,
			"m%d reports that %s belongs to another group", s.m.Index, id)
	}
}

// forgets records that a member's data directory has lost entries, but kept its incarnation.
func (h *History) forgets(m *Member) {
	h.forgetful = append(h.forgetful, raft.Incarnation{ID: m.ID, Number: m.Durable.Hard.Incarnation})
}

func (h *History) forgot(id raft.PeerID, incarnation uint64) bool {
	return slices.ContainsFunc(h.forgetful, func(n raft.Incarnation) bool {
		return n.ID == id && Same(incarnation, n.Number)
	})
}

// leaves records the machines that a committed configuration lacks.
func (h *History) leaves(c *raft.Configuration) {
	for _, m := range h.members {
		if _, member := c.Peer(m.ID); !member && !slices.Contains(h.absent, m.ID) {
			h.absent = append(h.absent, m.ID)
		}
	}
}
