package explore

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// This file has the reads of followers, which need no round of heartbeats if the follower and its
// leader are a quorum.

// maxReads is how many reads a member may begin between two starts.
const maxReads = 2

// reading is what has become of the reads that steps have begun at a member.
type reading struct {
	begun, answered int
	indexes         [maxReads]raft.Index // 0: not served

	// atOnceIn is the index of the configuration in which this member, as the leader, has last given
	// a read index in return for the question alone.
	atOnceIn raft.Index
}

func (m *machine) beginRead() {
	m.reading.begun++
	m.read()
}

// note takes the answer to the oldest read.
func (r *reading) note(answer core.ReadReady) {
	if r.answered < r.begun {
		r.indexes[r.answered] = answer.Index
		r.answered++
	}
}

// readFloors has, for each read of a member, how many entries were committed when it began.
type readFloors [maxReads]uint8

// observe notes the reads that a member has begun, and checks those that it has been served.
func (f *readFloors) observe(m *state, committed raft.Index) (fault string) {
	for n, index := range m.reading.indexes {
		switch {
		case n >= m.reading.begun:
			f[n] = 0
		case f[n] == 0:
			f[n] = uint8(committed)
		}
		if index != 0 && index < raft.Index(f[n]) {
			return fmt.Sprintf("reads: %s is served a stale read", m.id)
		}
	}
	return ""
}

var (
	followerRead = &step{name: "Y reads from X", do: hearAndRead,
		possible: func(who, whom *state) bool {
			return sendsLog(who, whom) && whom.Term <= who.Term && whom.reading.begun < maxReads
		}}

	// The copy is from just before the last entry that it has acknowledged to this leader, so it has
	// also forgotten all later terms. As with rollBack, nothing else happens until it has a new
	// incarnation. But it reads first.
	olderCopyRead = &step{name: "an older copy of Y reads from X",
		possible: func(who, whom *state) bool { return acknowledged(who, whom) > 2 },
		do: func(c *conversation) {
			leader, old := c.at.who, c.at.whom.Incarnation
			c.whom.disk = disk{
				hard:    raft.HardState{Term: leader.Term, Vote: leader.id, Incarnation: old},
				entries: leader.log.between(1, acknowledged(leader, c.at.whom)-1),
			}
			c.whom.start()
			hearAndRead(c)
			heartbeats(c)
			c.moments = slices.DeleteFunc(c.moments, func(m moment) bool {
				return m.whom.Incarnation == old
			})
		}}

	// It draws the shortest skip of terms that can't be taken for an import.
	recoverWith = &step{name: "X recovers the group with Y",
		possible: func(who, _ *state) bool { return !who.leads() },
		do: func(c *conversation) {
			c.who.drawFrom(fixedDraw(1))
			must(0, c.who.member.ResetPeers(c.who.now, []raft.Peer{peer(c.who.id), peer(c.whom.id)}))
			c.who.drawFrom(c.who.usualDraw())
			c.carryOut(c.who)
		}}
)

// acknowledged returns what a leader knows the present directory of a member to have.
func acknowledged(leader, of *state) raft.Index {
	for _, p := range leader.Peers {
		if p.ID == of.id && p.Incarnation == of.Incarnation {
			return p.Match
		}
	}
	return 0
}

// hearAndRead lets a member hear a heartbeat, and read. Its answer to that heartbeat is lost, so
// the question is the first that the leader hears of it.
func hearAndRead(c *conversation) {
	leader, follower := c.who, c.whom
	leader.now += 2 * heartbeatInterval
	leader.tick()
	c.carryOut(leader)
	for _, msg := range c.queue {
		follower.receive(msg)
		follower.carryOut()
	}
	c.queue, c.moments, follower.sent = nil, nil, nil

	n := follower.reading.begun
	c.give(follower, (*machine).beginRead)
	if c.at.delivered == 2 && follower.reading.indexes[n] != 0 {
		leader.reading.atOnceIn = leader.status().Configuration.Index
		c.moments = c.moments[:len(c.moments)-1]
		c.carryOut(leader)
	}
}

// answersAtOnce is the goal of a leader that needs no round, in a configuration of some kind.
func answersAtOnce(where string, is func(*state) bool) goal {
	return goal{"a question alone confirms a read " + where, func(m *state) bool {
		return m.leads() && m.reading.atOnceIn == m.Configuration.Index && is(m)
	}}
}

func atOnceInTerm(term raft.Term) goal {
	return answersAtOnce(fmt.Sprint("in term ", term), func(m *state) bool { return m.Term == term })
}

var (
	atOnceWhileJoint = answersAtOnce("in a joint configuration that is not committed",
		func(m *state) bool { return m.Configuration.Joint() && m.Committed < m.Configuration.Index })
	atOnceAfterRecovery = answersAtOnce("after a recovery",
		func(m *state) bool { return m.Configuration.Recovery.Term != 0 })

	forgetfulReads = goal{"a member reads that has lost its data", func(m *state) bool {
		return hasNewDirectory(m) && m.reading.begun > 0 && m.Leader != ""
	}}
	servedTwice = goal{"two reads are served at different indexes", func(m *state) bool {
		return m.reading.indexes[0] != 0 && m.reading.indexes[0] < m.reading.indexes[1]
	}}
)

var smallReadWorlds = []*world{
	{name: "read_rollback", members: 3, terms: 2, safetyOnly: true,
		prefix: founded + "a takes a command; a talks to b;",
		steps:  times{followerRead: 1, olderCopyRead: 1, campaign: 1, loseMessage: 0},
		only:   takers{olderCopyRead: "a"},
		goals:  []goal{atOnceInTerm(1), atOnceInTerm(2), forgetfulReads}},
	// c has acknowledged nothing to a.
	{name: "read_wiped_disk", members: 3, terms: 2, safetyOnly: true,
		prefix: "a campaigns; a asks b; a asks c (message 3 is lost); a talks to b;",
		steps:  times{followerRead: 1, wipe: 1, campaign: 1, loseMessage: 0},
		only:   takers{wipe: "c"},
		goals:  []goal{atOnceInTerm(1), atOnceInTerm(2), forgetfulReads}},
	{name: "read_joint", members: 4, terms: 2, safetyOnly: true,
		prefix: founded + "a replaces c by d;",
		steps:  times{followerRead: 1, campaign: 1, loseMessage: 0},
		only:   takers{followerRead: "a", campaign: "b"},
		goals:  []goal{atOnceWhileJoint, changeEnds, servesInTerm(2)}},
	// b has a committed command, and does not know that it is committed.
	{name: "read_recovery", members: 3, terms: 4, safetyOnly: true,
		prefix: founded + "a takes a command; a talks to b (message 7 is lost);",
		steps:  times{followerRead: 1, recoverWith: 1, campaign: 1, loseMessage: 1},
		only:   takers{recoverWith: "b", campaign: "b"},
		goals:  []goal{atOnceInTerm(1), atOnceAfterRecovery}},
	{name: "read_transfer", members: 3, prefix: founded, terms: 2, safetyOnly: true,
		steps: times{followerRead: 1, handOver: 1, campaign: 0, loseMessage: 1},
		goals: []goal{atOnceInTerm(1), atOnceInTerm(2)}},
	{name: "read_late", members: 3, prefix: founded, terms: 1, safetyOnly: true,
		steps: times{followerRead: 2, command: 1, arriveLate: 1, campaign: 0, loseMessage: 1},
		goals: []goal{atOnceInTerm(1), servedTwice}},
}

var largeReadWorlds = []*world{
	{name: "read_rollback", members: 3, prefix: founded, terms: 2,
		steps: times{followerRead: 1, olderCopyRead: 1, command: 1, restart: 1, campaign: 1,
			loseMessage: 0},
		goals: []goal{atOnceInTerm(2), forgetfulReads}},
	{name: "read_joint", members: 4, prefix: founded, terms: 2,
		steps: times{followerRead: 1, replaceCByD: 1, campaign: 1, loseMessage: 0},
		only:  takers{replaceCByD: "a"},
		goals: []goal{atOnceWhileJoint, dLeads}},
	{name: "read_removed_leader", members: 3, prefix: founded, terms: 2,
		steps: times{followerRead: 1, removeA: 1, campaign: 1, loseMessage: 1},
		goals: []goal{atOnceInTerm(2), aIsRemoved}},
}
