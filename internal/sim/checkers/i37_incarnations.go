package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// incarnations is I37, which the paper takes for granted by its stable storage: a voter that lost
// its directory has forgotten its votes and its log, and must not decide with an empty one. See
// docs/internals/decisions/0010-incarnations.md.
//
// Each configuration lists the directories that count. The first leader lists those that voted for
// it. After that a voter gets another directory only by way of a configuration that lists none for
// it, so that any two consecutive configurations share a quorum that remembers. A voter that still
// has its log keeps its vote. After a move a directory takes a successor of its number, and is
// still the same one.
func (h *History) incarnations(m *Member, before, next *raft.Configuration) {
	const name = "I37 incarnations"
	for _, p := range next.Members() {
		was, is := Listed(before, p.ID), Listed(next, p.ID)
		now := h.member(p.ID).Durable.Hard.Incarnation
		switch {
		case !next.IsVoter(p.ID):
			h.Check(is == 0, name, "m%d lists %s, which has no vote", m.Index, p.ID)
		case len(before.Incarnations) == 0 && is == 0: // it has not answered the first leader yet
		case !before.IsVoter(p.ID) || len(before.Incarnations) == 0:
			h.Check(is != 0, name, "m%d does not list %s", m.Index, p.ID)
		case was != is:
			h.Check(was == 0 || is == 0 || Same(is, was), name,
				"m%d replaces the directory of %s in a single step", m.Index, p.ID)
			h.Check(is != 0 || !Same(now, was), name, "m%d takes its vote from %s, which has its log",
				m.Index, p.ID)
		}
	}
}

// LostDisk notes that a member's directory is gone. The votes and acknowledgements that it gave are
// kept: they count as long as a configuration lists that directory.
func (h *History) LostDisk(m *Member) {
	if m.Durable.Hard.Incarnation == message.ForeignIncarnation { // so will the next one be
		h.forgets(m)
	}
	former := *m
	fresh := NewMember(m.Index, m.ID)
	fresh.Life, fresh.former = m.Life, append(m.former, &former)
	fresh.HoldsLease, fresh.Suspended, fresh.OtherPeers = m.HoldsLease, m.Suspended, m.OtherPeers
	fresh.Witness = m.Witness
	*m = *fresh
}

// PutBack notes that a member's directory is replaced by an older copy, which has that content.
func (h *History) PutBack(m *Member, older Shadow) {
	h.LostDisk(m)
	m.Current, m.Durable = older, older.Copy()
	h.forgets(m)
}

// LostBefore reports whether the member has ever lost its directory.
func (m *Member) LostBefore() bool { return len(m.former) > 0 }

// Listed returns the directory of a voter that counts in a configuration; 0: none, or any before
// the group had a leader.
func Listed(c *raft.Configuration, id raft.PeerID) uint64 {
	at := slices.IndexFunc(c.Incarnations, func(n raft.Incarnation) bool { return n.ID == id })
	if at < 0 {
		return 0
	}
	return c.Incarnations[at].Number
}

// Same reports whether a directory has an earlier number, or has taken a successor of it.
func Same(now, earlier uint64) bool {
	return now == earlier || now != 0 && earlier != 0 && now>>32 == earlier&(1<<32-1)
}

// lives returns a member with its present directory and with all former ones.
func (h *History) lives(id raft.PeerID) []*Member {
	m := h.member(id)
	if m == nil {
		return nil
	}
	return append([]*Member{m}, m.former...)
}

// counts reports whether the member, with the directory that c lists, has something.
func (h *History) counts(c *raft.Configuration, id raft.PeerID, has func(*Member) bool) bool {
	return slices.ContainsFunc(h.lives(id), func(m *Member) bool {
		return (len(c.Incarnations) == 0 || Same(m.Durable.Hard.Incarnation, Listed(c, id))) && has(m)
	})
}
