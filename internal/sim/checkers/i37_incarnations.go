package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// incarnations checks invariant I37: a voter that has lost its disk must not count toward a quorum until it has caught
// up. To that end, each configuration records the ID of every voter's data directory, called an incarnation. See
// docs/internals/decisions/0010-incarnations.md.
//
// A leader must replace an ID in two steps, so that consecutive quorums still overlap: one configuration removes the
// old ID, and a later one adds the new ID. The leader must not remove the ID of an intact directory. IDs for which
// [Same] is true count as equal.
func (h *History) incarnations(m *Member, before, next *raft.Configuration) {
	const name = "I37 incarnations"
	for _, p := range next.Members() {
		was, is := Listed(before, p.ID), Listed(next, p.ID)
		now := h.member(p.ID).Durable.Hard.Incarnation
		switch {
		case !next.IsVoter(p.ID):
			h.Check(is == 0, name, "m%d records an incarnation for %s, which has no vote", m.Index, p.ID)
		// The group's first leader can't record the incarnation (data directory ID) of a voter that has not answered it
		// yet.
		case len(before.Incarnations) == 0 && is == 0:
		case !before.IsVoter(p.ID) || len(before.Incarnations) == 0:
			h.Check(is != 0, name, "m%d records no incarnation for the new voter %s", m.Index, p.ID)
		case was != is:
			h.Check(was == 0 || is == 0 || Same(is, was), name,
				"m%d replaces the directory of %s in a single step", m.Index, p.ID)
			h.Check(is != 0 || !Same(now, was), name, "m%d takes its vote from %s, which has its log",
				m.Index, p.ID)
		}
	}
}

// LostDisk records that a member has lost its data directory. The member's earlier votes and acknowledgements are kept,
// because other members may still count them toward a quorum.
func (h *History) LostDisk(m *Member) {
	// In a group shared with another Raft library, data directories have no unique IDs, so a new directory can't be
	// told from the old one. Record that the same directory has lost its entries.
	if m.Durable.Hard.Incarnation == message.ForeignIncarnation {
		h.forgets(m)
	}
	former := *m
	fresh := NewMember(m.Index, m.ID)
	fresh.Life, fresh.former = m.Life, append(m.former, &former)
	fresh.HoldsLease, fresh.Suspended, fresh.OtherPeers = m.HoldsLease, m.Suspended, m.OtherPeers
	fresh.Witness = m.Witness
	*m = *fresh
}

// PutBack records that a member's data directory is replaced by an older copy with the given content.
func (h *History) PutBack(m *Member, older Shadow) {
	h.LostDisk(m)
	m.Current, m.Durable = older, older.Copy()
	h.forgets(m)
}

// LostBefore reports whether the member's data directory was ever wiped, or replaced by an older copy.
func (m *Member) LostBefore() bool { return len(m.former) > 0 }

// Listed returns the ID of a voter's data directory as recorded in configuration c, or 0 if there is none. A bootstrap
// configuration records no such IDs.
func Listed(c *raft.Configuration, id raft.PeerID) uint64 {
	at := slices.IndexFunc(c.Incarnations, func(n raft.Incarnation) bool { return n.ID == id })
	if at < 0 {
		return 0
	}
	return c.Incarnations[at].Number
}

// Same reports whether two data directory IDs refer to the same data: they are equal, or the first is derived from the
// second. A member derives a new ID when it changes its address, so that a copy of its disk at the old address can't
// vote.
func Same(now, earlier uint64) bool {
	return now == earlier || now != 0 && earlier != 0 && now>>32 == earlier&(1<<32-1)
}

// withFormerDisks returns a member's record for its current data directory, and for each former one.
func (h *History) withFormerDisks(id raft.PeerID) []*Member {
	m := h.member(id)
	if m == nil {
		return nil
	}
	return append([]*Member{m}, m.former...)
}

// counts reports whether a member satisfies the predicate, for computing a quorum of c. If the member's disk has been
// replaced, counts tests the state of the disk whose ID is recorded in c, which may be the old disk.
func (h *History) counts(c *raft.Configuration, id raft.PeerID, has func(*Member) bool) bool {
	return slices.ContainsFunc(h.withFormerDisks(id), func(m *Member) bool {
		return (len(c.Incarnations) == 0 || Same(m.Durable.Hard.Incarnation, Listed(c, id))) && has(m)
	})
}
