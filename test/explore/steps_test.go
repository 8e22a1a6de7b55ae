package explore

import (
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// step is something that can happen to one member, or between two. In the latter case it is a
// conversation, which may be cut off after any message.
type step struct {
	// name is a sentence with X for the member and, in a step of two, Y for the other one.
	name string
	// free: a world has this step any number of times, unless it names a limit.
	free bool
	// forAll: the step happens to all members at once.
	forAll bool
	// kind is the step whose limit and takers apply to this one; nil: it has its own.
	kind *step
	// recoveryTerm is the term of the entry that the step appends, if it is one of [recoverySteps].
	recoveryTerm raft.Term
	// possible reports whether the step makes sense; nil: it always does.
	possible func(who, whom *state) bool
	do       func(*conversation)
}

func (s *step) ofTwo() bool { return strings.Contains(s.name, "Y") }

// allSteps are in the order in which the search tries them.
var allSteps = append([]*step{
	campaign, timeOut, ask, talk, finishWrite, command, handOver, keepLeading,
	addD, addLearnerD, replaceCByD, removeA, replaceBByD, replaceWitness,
	restart, hangDisk, wipe, rollBack, takeSnapshot, loseSnapshot, damageSnapshot,
	loseStream, wait, loseMessage, arriveLate,
	followerRead, olderCopyRead, recoverWith, skip, forward,
}, recoverySteps()...)

// alone returns the action of a step in which one member gets one input.
func alone(input func(*machine)) func(*conversation) {
	return func(c *conversation) { c.give(c.who, input) }
}

func leads(who, _ *state) bool { return who.leads() }

// Elections and replication.
var (
	// The member times out, and wins its pre-votes at once. See [explorer.playCampaign].
	campaign = &step{name: "X campaigns", free: true}

	// A leader steps down, and any other member asks for pre-votes if it may. Unlike campaign, this
	// step leads to rounds of pre-votes that fail, or that other steps come between.
	timeOut = &step{name: "X times out", possible: func(who, _ *state) bool { return who.isDue() },
		do: alone(func(m *machine) {
			if m.leads() && !m.options.leases {
				m.now += leap
			}
			m.now = max(m.now, m.deadline())
			m.tick()
		})}

	// The request for a vote or pre-vote arrives, and is answered. One for a pre-vote arrives twice,
	// because a member with more merit lets the first go unanswered.
	ask = &step{name: "X asks Y", free: true,
		possible: func(who, whom *state) bool { return who.requestTo(whom.id) >= 0 },
		do: func(c *conversation) {
			request := c.who.requests[c.who.requestTo(c.whom.id)]
			c.queue = append(c.queue, request)
			if request.Body.(*message.RequestVote).Pre {
				c.queue = append(c.queue, request)
			}
			c.deliver()
		}}

	talk = &step{name: "X talks to Y", free: true, possible: sendsLog, do: heartbeats}

	command = &step{name: "X takes a command", possible: leads, do: alone((*machine).propose)}

	handOver = &step{name: "X hands over to Y", possible: sendsLog,
		do: func(c *conversation) { c.give(c.who, func(m *machine) { m.transfer(c.whom.id) }) }}

	keepLeading = &step{name: "X leads for an election timeout", possible: leads,
		do: alone((*machine).keepLeading)}

	// This is not a step by itself, but the cutting off of a conversation.
	loseMessage = &step{free: true, possible: never}

	// A world with this step may keep back one message, which cuts its conversation off.
	arriveLate = &step{name: "the late message reaches X",
		do: func(c *conversation) { c.give(c.who, func(m *machine) { m.receive(c.late) }) }}
)

func (m *machine) requestTo(id raft.PeerID) int {
	return slices.IndexFunc(m.requests, func(msg raft.Message) bool { return msg.To == id })
}

func sendsLog(who, whom *state) bool {
	return slices.ContainsFunc(who.Peers, func(p core.PeerStatus) bool { return p.ID == whom.id })
}

// heartbeats sends two rounds: the first may only reveal that entries were lost.
func heartbeats(c *conversation) {
	for round := 0; round < 2 && c.who.leads(); round++ {
		c.who.now += 2 * heartbeatInterval
		c.give(c.who, (*machine).tick)
	}
}

// Changes of the membership.
var (
	addD        = change("X adds d", edit(message.EditAdd, "d"))
	addLearnerD = change("X adds d as a learner", edit(message.EditAddLearner, "d"))
	removeA     = change("X removes a", edit(message.EditRemove, "a"))
	replaceCByD = change("X replaces c by d",
		edit(message.EditAdd, "d"), edit(message.EditRemove, "c"))
)

func change(name string, edits ...message.Edit) *step {
	return &step{name: name, possible: leads, do: alone(func(m *machine) { m.change(edits) })}
}

func edit(kind message.EditKind, id raft.PeerID) message.Edit {
	return message.Edit{Kind: kind, Peers: []raft.Peer{peer(id)}}
}

// Disks.
var (
	restart = &step{name: "X restarts", do: alone((*machine).start)}

	// From then on, until the member restarts, each of its writes is finished by a step.
	hangDisk = &step{name: "the disk of X hangs",
		possible: func(who, _ *state) bool { return !who.hangs },
		do:       alone(func(m *machine) { m.hangs = true })}

	finishWrite = &step{name: "X finishes a write and tells Y", free: true,
		possible: func(who, _ *state) bool { return len(who.writes) > 0 },
		do:       alone((*machine).completeWrite)}

	wipe = &step{name: "X loses its disk", do: alone(func(m *machine) {
		m.disk = newDisk(m.disk.hard.Incarnation+1, m.options.peers)
		m.start()
	})}

	// The protocol only promises to survive a rollback that the leader notices. So nothing else
	// happens until the member has a new incarnation.
	rollBack = &step{name: "X notices that Y has lost its last entry",
		possible: func(who, whom *state) bool {
			return len(whom.disk.entries) > 2 && !whom.hangs &&
				slices.ContainsFunc(who.Peers, func(p core.PeerStatus) bool {
					return p.ID == whom.id && p.Match == whom.Last.Index && p.Incarnation == whom.Incarnation
				})
		},
		do: func(c *conversation) {
			old := c.at.whom.Incarnation
			c.give(c.whom, func(m *machine) {
				m.disk.entries = m.disk.entries[:len(m.disk.entries)-1]
				m.start()
			})
			heartbeats(c)
			c.moments = slices.DeleteFunc(c.moments, func(m moment) bool {
				return m.whom.Incarnation == old
			})
		}}
)

// Snapshots. A member keeps no entry that its newest snapshot covers.
var (
	takeSnapshot = &step{name: "X takes a snapshot",
		possible: func(who, _ *state) bool { return who.applied.Index > who.disk.newest.Last.Index },
		do:       alone((*machine).save)}

	loseSnapshot   = harmSnapshot("X loses its newest snapshot", (*disk).loseSnapshot)
	damageSnapshot = harmSnapshot("the newest snapshot of X is damaged", (*disk).damageSnapshot)
)

func harmSnapshot(name string, harm func(*disk)) *step {
	return &step{name: name,
		possible: func(who, _ *state) bool { return who.disk.newest.Last.Index > 0 },
		do: alone(func(m *machine) {
			harm(&m.disk)
			m.start()
		})}
}

// Steps for worlds with leases.
var (
	wait = &step{name: "half an election timeout passes", forAll: true,
		do: alone(func(m *machine) { m.now, m.waits = m.now+grain, m.waits+1 })}

	loseStream = &step{name: "X loses the connection from its leader",
		possible: func(who, _ *state) bool { return who.Leader != "" && !who.leads() },
		do:       alone((*machine).loseStream)}
)
