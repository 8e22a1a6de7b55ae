package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// nobody is the empty configuration. It is returned for a log that has no configuration entry.
var nobody = &raft.Configuration{}

// inForce returns the newest configuration in the log up to i, committed or not (§6). The caller must not modify it.
func (s *Shadow) inForce(i raft.Index) *raft.Configuration {
	if i == 0 || int(i) > len(s.log) {
		return nobody
	}
	return s.log[i-1].config
}

// ElectsAlone reports whether a member with this log needs no other voter to be elected.
func (s *Shadow) ElectsAlone(id raft.PeerID) bool {
	return Quorum(s.inForce(s.Last()), func(voter raft.PeerID) bool { return voter == id })
}

// Configuration returns the configuration that the member uses now.
func (m *Member) Configuration() *raft.Configuration { return m.Current.inForce(m.Current.Last()) }

// OnDisk returns the configuration that the member would use after a restart.
func (m *Member) OnDisk() *raft.Configuration { return m.Durable.inForce(m.Durable.Last()) }

// Quorum reports whether has is true for a majority of the voters and, in a joint configuration, of the old voters
// too (§6). It is independent of the code under test, so that a mistake there is not repeated here.
func Quorum(c *raft.Configuration, has func(raft.PeerID) bool) bool {
	return Majority(c.Voters, has) && (len(c.Outgoing) == 0 || Majority(c.Outgoing, has))
}

// Majority reports whether has is true for more than half of the list.
func Majority(list []raft.Peer, has func(raft.PeerID) bool) bool {
	n := 0
	for i := range list {
		if has(list[i].ID) {
			n++
		}
	}
	return 2*n > len(list)
}

// Overlap reports whether every quorum of a shares a member with every quorum of b. It tries every way to split the
// members into two sides, and returns false if one side is a quorum of a while the other is a quorum of b. A member
// with a new data directory counts as a different member.
func Overlap(a, b *raft.Configuration) bool {
	var all []raft.Incarnation
	for _, c := range [...]*raft.Configuration{a, b} {
		for _, p := range c.Members() {
			who := incarnationIn(a, b, c, p.ID)
			if who.Number != 0 && !slices.Contains(all, who) {
				all = append(all, who)
			}
		}
	}
	for set := range uint(1) << len(all) {
		side := func(c *raft.Configuration, side uint) func(raft.PeerID) bool {
			return func(id raft.PeerID) bool {
				at := slices.Index(all, incarnationIn(a, b, c, id))
				return at >= 0 && set>>at&1 == side
			}
		}
		if Quorum(a, side(a, 1)) && Quorum(b, side(b, 0)) {
			return false
		}
	}
	return true
}

// incarnationIn returns the ID of a member's data directory in configuration c, which is either a or b. A bootstrap
// configuration has no such IDs, so it borrows them from the other of the two.
func incarnationIn(a, b, c *raft.Configuration, id raft.PeerID) raft.Incarnation {
	switch {
	case len(a.Incarnations) == 0 && len(b.Incarnations) == 0:
		return raft.Incarnation{ID: id, Number: 1}
	case Same(Listed(b, id), Listed(a, id)):
		return raft.Incarnation{ID: id, Number: Listed(a, id)}
	case len(c.Incarnations) > 0:
		return raft.Incarnation{ID: id, Number: Listed(c, id)}
	case c == a:
		return raft.Incarnation{ID: id, Number: Listed(b, id)}
	}
	return raft.Incarnation{ID: id, Number: Listed(a, id)}
}

// settled returns C_new if c is the joint configuration C_old,new. Otherwise it returns c.
func settled(c *raft.Configuration) *raft.Configuration {
	if !c.Joint() {
		return c
	}
	return &raft.Configuration{Index: c.Index, Voters: c.Voters, Learners: c.Learners,
		Incarnations: c.Incarnations}
}

// configurations runs the checkers on every configuration that a leader appends.
func (h *History) configurations(s *step) {
	l := h.leaders[s.after.Term]
	if s.after.Role != core.Leader {
		return
	}
	for i := range s.out.Write.Entries {
		e := &s.out.Write.Entries[i]
		if e.Term != s.after.Term {
			continue
		}
		before, next := s.m.Current.inForce(e.Index-1), s.m.Current.inForce(e.Index)
		if l.first == 0 {
			l.first = e.Index
			h.Check(next.Index == e.Index && next.SameMembers(before), "I15 effective configuration",
				"m%d begins term %d with %v, and %v is in force", s.m.Index, e.Term, next, before)
			h.incarnations(s.m, before, next)
			continue
		}
		if e.Kind != raft.EntryConfiguration {
			continue
		}
		h.oneChange(s, l, before, next)
		h.Check(Overlap(before, next), "I16 overlap",
			"m%d: %v and the next configuration %v have disjoint quorums", s.m.Index, before, next)
		h.jointFirst(s, before, next)
		h.incarnations(s.m, before, next)
		// If the members have changed, check that a caller requested it. A leader may change a configuration's other
		// fields without a request.
		if !settled(next).SameMembers(settled(before)) {
			h.askedFor(s, before, next)
		}
	}
}

// Uncommitted returns the configurations in a member's log, durable or not, that may still be committed. It skips a
// log that conflicts with the committed entries.
func (h *History) Uncommitted(m *Member) (list []*raft.Configuration) {
	commit := h.Commit()
	for _, s := range [...]*Shadow{&m.Current, &m.Durable} {
		if commit > 0 && s.chain(commit) != h.committed[commit-1].chain {
			continue
		}
		for c := s.inForce(s.Last()); c.Index > commit; c = s.inForce(c.Index - 1) {
			list = append(list, c)
		}
	}
	return list
}

// WasMember reports whether id was ever in a committed configuration.
func (h *History) WasMember(id raft.PeerID) bool {
	for c := h.Members(); c.Index > 0; c = h.committed[c.Index-2].config {
		if _, member := c.Peer(id); member || c.Index == 1 {
			return member
		}
	}
	return false
}
