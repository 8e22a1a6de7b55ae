package core

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/raft"
)

// merit is how well a member would lead. It is the one order among members: it says who campaigns
// first (turns.go), which of two rivals waits (rivals.go), to whom a leader hands over
// (transfer.go), and whether it does so unasked (priority.go).
//
// Merit only ever delays a member. It never keeps one from campaigning, and no vote depends on it,
// only the answer to a rival's first request for a pre-vote.
type merit struct {
	fitness  fitness
	priority int
	log      raft.Index // known to be stored; only a leader knows that of others
	tieBreak uint64     // breaks ties; the lowest wins
}

// outranks reports whether a member is clearly the better leader, and not just the first of equals.
func (m merit) outranks(o merit) bool {
	return m.fitness < o.fitness || m.fitness == o.fitness && m.priority > o.priority
}

// precedes orders all members of a group.
func (m merit) precedes(o merit) bool {
	if m.outranks(o) || o.outranks(m) {
		return m.outranks(o)
	}
	return cmp.Or(cmp.Compare(o.log, m.log), cmp.Compare(m.tieBreak, o.tieBreak)) < 0
}

// ranking is the voters' merit as far as the configuration tells it, so all members agree on it.
type ranking struct {
	*raft.Configuration
	group raft.GroupID
}

func (c *Core) ranking() ranking { return ranking{c.configuration(), c.o.Group} }

// merit returns that of a member, if it is fit.
func (l ranking) merit(id raft.PeerID) merit {
	p, _ := l.Peer(id)
	return merit{priority: l.priority(p), tieBreak: l.tieBreak(id)}
}

// DefaultGroup is the name of a group that was given none.
const DefaultGroup raft.GroupID = "default"

// tieBreak is drawn from the group's name, so the groups of a process that fails spread over the
// others. A group without a name has no others, and goes by its list of voters, as people expect.
func (l ranking) tieBreak(id raft.PeerID) uint64 {
	if l.group == DefaultGroup {
		return uint64(slices.IndexFunc(l.Voters, func(p raft.Peer) bool { return p.ID == id }))
	}
	return liveness.TieBreak(l.group, id)
}

// priority returns the priority that a member has now. One whose state has diverged does not lead,
// because it can't send snapshots (diverged.go), unless the group has no other voter that may.
func (l ranking) priority(p raft.Peer) int {
	diverged := l.Verification.Diverged
	sound := func(v raft.Peer) bool {
		return v.Priority != raft.NeverLeader && !slices.Contains(diverged, v.ID)
	}
	if slices.Contains(diverged, p.ID) && slices.ContainsFunc(l.Voters, sound) {
		return raft.NeverLeader
	}
	return p.Priority
}

// letsLead reports whether a peer is a voter that may lead.
func (l ranking) letsLead(id raft.PeerID) bool {
	p, voter := peerOf(l.Voters, id)
	return voter && l.priority(p) != raft.NeverLeader
}

// precedes reports whether one member should lead rather than another.
func (l ranking) precedes(a, b raft.PeerID) bool {
	return l.letsLead(a) && l.merit(a).precedes(l.merit(b))
}

// rank returns how many different priorities have a voter that outranks the given merit.
func (l ranking) rank(m merit) (above int) {
	for i, v := range l.Voters {
		same := func(p raft.Peer) bool { return l.priority(p) == l.priority(v) }
		if l.letsLead(v.ID) && l.merit(v.ID).outranks(m) && !slices.ContainsFunc(l.Voters[:i], same) {
			above++
		}
	}
	return above
}

// lastRank is that of a member which comes after all voters that may lead.
func (l ranking) lastRank() int { return l.rank(merit{fitness: barred}) }

// followerMerit returns a follower's merit, as this leader sees it.
func (c *Core) followerMerit(p *follower) merit {
	m := c.ranking().merit(p.ID)
	m.log = p.Match
	switch {
	case p.DiskFull || p.Match < c.box.Commit() && p.Stuck(c.now, c.times.responsive):
		m.fitness = readOnly
	case c.peerReplays(p):
		m.fitness = replaying
	}
	return m
}
