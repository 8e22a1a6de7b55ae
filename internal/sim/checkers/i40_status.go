package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// statusIsTrue checks three claims in a member's status against the simulator's records (invariant I40): that a member
// has lost its log, that a peer belongs to another group, and that the member itself was removed. The claims must be
// true, because operators remove or reinstall members based on them.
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

// forgets records that a member's data directory has lost log entries although the directory's ID (its incarnation) is
// unchanged.
func (h *History) forgets(m *Member) {
	h.forgetful = append(h.forgetful, raft.Incarnation{ID: m.ID, Number: m.Durable.Hard.Incarnation})
}

func (h *History) forgot(id raft.PeerID, incarnation uint64) bool {
	return slices.ContainsFunc(h.forgetful, func(n raft.Incarnation) bool {
		return n.ID == id && Same(incarnation, n.Number)
	})
}

// leaves records the members that the committed configuration c omits. They may truthfully report that they were
// removed.
func (h *History) leaves(c *raft.Configuration) {
	for _, m := range h.members {
		if _, member := c.Peer(m.ID); !member && !slices.Contains(h.absent, m.ID) {
			h.absent = append(h.absent, m.ID)
		}
	}
}
