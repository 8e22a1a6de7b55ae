package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// incarnations checks invariant I37: a voter that has lost its data directory, and so its votes and log, must not count
// toward a quorum until it has caught up. An incarnation is the ID of a data directory. A voter counts only if the
// configuration records its current incarnation. See docs/internals/decisions/0010-incarnations.md.
//
// The first leader records the incarnations of those who voted for it. Replacing an incarnation then takes two
// configurations: one removes the old ID, and a later one adds the new ID. That way consecutive configurations always
// share a quorum that has lost no data. The ID of a voter that still has its log must not be removed.
//
// A member that changes its address derives a new ID from its old one. The checker treats the two IDs as equal.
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

// LostDisk records that a member has lost its data directory. The history keeps the member's earlier votes and
// acknowledgements, because they still count while a configuration lists the lost directory's ID.
func (h *History) LostDisk(m *Member) {
	// In a group with members of another Raft library, all data directories have the same ID. So the new, empty
	// directory looks like the old one with entries missing.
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

// Listed returns the incarnation (data directory ID) that c records for a voter, or 0 if there is none. A configuration
// from before the first leader records no incarnations, and accepts votes from any data directory.
func Listed(c *raft.Configuration, id raft.PeerID) uint64 {
	at := slices.IndexFunc(c.Incarnations, func(n raft.Incarnation) bool { return n.ID == id })
	if at < 0 {
		return 0
	}
	return c.Incarnations[at].Number
}

// Same reports whether two incarnations (data directory IDs) identify the same directory. They do if they are equal, or
// if the first was derived from the second when the member changed its address.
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

// counts reports whether the member with the given ID satisfies the predicate. It tests the member's state on the data
// directory that c records, even if the member has since lost that directory.
func (h *History) counts(c *raft.Configuration, id raft.PeerID, has func(*Member) bool) bool {
	return slices.ContainsFunc(h.withFormerDisks(id), func(m *Member) bool {
		return (len(c.Incarnations) == 0 || Same(m.Durable.Hard.Incarnation, Listed(c, id))) && has(m)
	})
}
