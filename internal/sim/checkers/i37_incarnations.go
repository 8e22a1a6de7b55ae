package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// incarnations checks invariant I37: a voter that has lost its disk must not count toward a quorum until it has caught
// up. See docs/internals/decisions/0010-incarnations.md.
//
// Each configuration records the ID of every voter's data directory. A leader must remove an old ID and add the new one
// in separate configurations, so that consecutive quorums overlap. It must never remove the ID of an intact directory.
// IDs are compared with [Same].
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

// LostDisk records that a member has lost its data directory. The checker remembers the member's earlier votes and
// acknowledgements, because its peers may still count them.
func (h *History) LostDisk(m *Member) {
	// A group shared with another Raft library can't detect a replaced disk. So treat it as the same disk, which has
	// lost its entries.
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

// Same reports whether two IDs identify the same data directory. They need not be equal: a member derives a new ID when
// its address changes, so that a copy at the old address can't vote.
func Same(now, earlier uint64) bool {
	return now == earlier || (now != 0 && earlier != 0 && now>>32 == earlier&(1<<32-1))
}

// withFormerDisks returns the member's current state, followed by its state on each disk that it has lost.
func (h *History) withFormerDisks(id raft.PeerID) []*Member {
	m := h.member(id)
	if m == nil {
		return nil
	}
	return append([]*Member{m}, m.former...)
}

// counts reports whether a member satisfies the predicate for a quorum of c. It tests the member's state on the disk
// that c records, even if that disk has since been replaced.
func (h *History) counts(c *raft.Configuration, id raft.PeerID, has func(*Member) bool) bool {
	return slices.ContainsFunc(h.withFormerDisks(id), func(m *Member) bool {
		return (len(c.Incarnations) == 0 || Same(m.Durable.Hard.Incarnation, Listed(c, id))) && has(m)
	})
}
