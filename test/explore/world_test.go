package explore

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// world bounds a search.
type world struct {
	name    string
	members int       // the first ones of ids
	prefix  string    // a script that leads from the first start to where the search begins
	terms   raft.Term // the last one
	steps   times     // after the prefix
	only    takers
	goals   []goal

	witnesses   string // the ids of the members that run as witnesses
	allMayFound bool   // else only a may found the group
	leases      bool
	safetyOnly  bool // liveness is not checked
	// cutLink also requires liveness, of all members, while the link between a and b is cut.
	cutLink bool
	// followerCommit sets that option on all members.
	followerCommit bool
	// lateVotes adds a campaign that has timed out to the keys, so that a late vote can resume it.
	lateVotes bool
	// noRelay loses all relayed entries, so that a witness supplies a voter only as its leader.
	noRelay bool
	// forks replaces the paper's checks by those of recoveries_checks_test.go.
	forks bool
	// recoversFirst allows no recovery once a recovered group has acknowledged a write.
	recoversFirst bool
	// forwardOnly has the ids of the members whose stores can't hold a gap.
	forwardOnly string
}

// times says how often a step may happen. One that is not listed does not, unless it is free.
type times map[*step]int

// takers has the ids of the members that may take a step. If it is not listed, all may.
type takers map[*step]string

// goal is something that a search must reach. It proves that the bounds, and what keys leave out,
// don't keep the search from what its world is about.
type goal struct {
	name  string
	holds func(*state) bool // for some member
}

func (g goal) reachedBy(members []*state) bool { return slices.ContainsFunc(members, g.holds) }

// serving reports whether a member leads, and has committed its whole log.
func serving(m *state) bool { return m.leads() && m.Committed == m.Last.Index }

func servesInTerm(term raft.Term) goal {
	return goal{"a leader of the last term commits", func(m *state) bool {
		return serving(m) && m.Term == term
	}}
}

var (
	dLeads = goal{"d leads", func(m *state) bool { return m.id == "d" && serving(m) }}

	changeEnds = goal{"d becomes a voter", func(m *state) bool {
		return serving(m) && m.Configuration.IsVoter("d") && !m.Configuration.Joint()
	}}
	aIsRemoved = goal{"a is removed", func(m *state) bool {
		return serving(m) && m.id != "a" && !m.Configuration.IsVoter("a")
	}}
	votesAgain = goal{"a new directory gets the vote", func(m *state) bool {
		return hasNewDirectory(m) && m.Configuration.Incarnation(m.id) == m.Incarnation
	}}
	losesVote = goal{"a voter loses its vote", func(m *state) bool { return len(m.NoVote) > 0 }}

	writesPileUp = goal{"two writes are unfinished", func(m *state) bool { return len(m.writes) > 1 }}
	lacksState   = goal{"a member lacks state", func(m *state) bool { return m.LacksState }}
	standsIn     = goal{"a member that lacks state leads", func(m *state) bool {
		return m.LacksState && m.leads()
	}}
	winsByLateVote = goal{"a vote that comes after the timeout elects a leader", func(m *state) bool {
		return m.resumed && serving(m)
	}}
	secondLease = goal{"a second leader has a lease", func(m *state) bool {
		return m.Term > 1 && m.now < m.leaseEnd
	}}
)

func hasNewDirectory(m *state) bool { return m.Incarnation != firstIncarnation(m.id) }
