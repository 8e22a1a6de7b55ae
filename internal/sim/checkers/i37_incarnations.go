package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// incarnations is I37, which the paper does not need because it assumes stable storage. A voter that lost its data
// directory has forgotten its votes and its log, and must not count toward a quorum with an empty directory. See
// docs/internals/decisions/0010-incarnations.md.
//
// Each configuration records the incarnations that count. The first leader records those that voted for it. After
// that, a voter's incarnation changes only through a configuration that records none for it, so that any two
// consecutive configurations share a quorum that has lost nothing. A voter that still has its log keeps its vote.
// After a change of address a data directory derives a new incarnation, and still counts as the same.
func (h *History) incarnations(m *Member, before, next *raft.Configuration) {
	const name = "I37 incarnations"
	for _, p := range next.Members() {
		was, is := Listed(before, p.ID), Listed(next, p.ID)
		now := h.member(p.ID).Durable.Hard.Incarnation
		switch {
		case !next.IsVoter(p.ID):
			h.Check(is == 0, name, "m%d records an incarnation for %s, which has no vote", m.Index, p.ID)
		case len(before.Incarnations) == 0 && is == 0: // the voter has not answered the first leader yet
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

// LostDisk records that a member's data directory is gone. Its votes and acknowledgements are kept, because they
// count as long as a configuration records that incarnation.
func (h *History) LostDisk(m *Member) {
	if m.Durable.Hard.Incarnation == message.ForeignIncarnation { // the next data directory will have the same incarnation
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

// LostBefore reports whether the member has ever lost its directory.
func (m *Member) LostBefore() bool { return len(m.former) > 0 }

// Listed returns the incarnation that a configuration records for a voter, or 0 if it has none. Before the first
// leader none is recorded, and any incarnation counts.
func Listed(c *raft.Configuration, id raft.PeerID) uint64 {
	at := slices.IndexFunc(c.Incarnations, func(n raft.Incarnation) bool { return n.ID == id })
	if at < 0 {
		return 0
	}
	return c.Incarnations[at].Number
}

// Same reports whether incarnation now equals earlier, or was derived from it after a change of address.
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

// counts reports whether has is true for the incarnation of a member that c records.
func (h *History) counts(c *raft.Configuration, id raft.PeerID, has func(*Member) bool) bool {
	return slices.ContainsFunc(h.withFormerDisks(id), func(m *Member) bool {
		return (len(c.Incarnations) == 0 || Same(m.Durable.Hard.Incarnation, Listed(c, id))) && has(m)
	})
}
