package explore

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// This file has the worlds in which followers commit the commands that they forward.

var forward = &step{name: "X forwards a command to Y",
	possible: func(who, whom *state) bool { return who.Leader == whom.id },
	do:       alone((*machine).propose)}

// noteFirstCommit records whether m has committed more than the leader with which it talks.
func (c *conversation) noteFirstCommit(m *machine) {
	for _, leader := range [...]*machine{c.who, c.whom} {
		if m.options.followerCommit && leader.leads() && leader.situation.Term == m.applied.Term &&
			m.applied.Index > leader.applied.Index {
			m.committedFirst = m.applied.Term
		}
	}
}

func commitsFirstIn(term raft.Term) goal {
	return goal{fmt.Sprint("a follower commits before its leader in term ", term), func(m *state) bool {
		return m.committedFirst == term
	}}
}

var smallOfferWorlds = []*world{
	{name: "offer_reads", members: 3, prefix: founded, followerCommit: true, terms: 2, safetyOnly: true,
		steps: times{forward: 1, followerRead: 1, campaign: 1, loseMessage: 1},
		only:  takers{forward: "b", followerRead: "a", campaign: "c", talk: "a"},
		goals: []goal{commitsFirstIn(1)}},
	{name: "offer_writes", members: 3, prefix: founded, followerCommit: true, terms: 2, safetyOnly: true,
		steps: times{forward: 1, hangDisk: 1, restart: 1, campaign: 1, loseMessage: 0},
		only:  takers{forward: "b", hangDisk: "ab", restart: "ab", campaign: "c", talk: "a"},
		goals: []goal{commitsFirstIn(1)}},
	{name: "offer_wiped_disk", members: 3, followerCommit: true, terms: 2, safetyOnly: true,
		prefix: founded + "the disk of b hangs;",
		steps:  times{forward: 1, arriveLate: 1, restart: 1, wipe: 1, campaign: 1, loseMessage: 0},
		only:   takers{forward: "b", arriveLate: "b", restart: "b", wipe: "b", campaign: "c", talk: "a"},
		goals:  []goal{commitsFirstIn(1)}},
	// As in Figure 8 of the paper, a leads term 3 with an entry of term 1, and c has one of term 2 in its place.
	{name: "offer_earlier_term", members: 3, followerCommit: true, terms: 4, safetyOnly: true,
		prefix: founded + `a takes a command; c campaigns; c asks b (message 3 is lost); a talks to b;
			a campaigns; a asks b (message 3 is lost); the disk of b hangs;`,
		steps: times{forward: 1, restart: 1, campaign: 1, loseMessage: 0},
		only:  takers{forward: "b", restart: "b", campaign: "c"},
		goals: []goal{commitsFirstIn(3)}},
}

var largeOfferWorlds = []*world{
	{name: "offer_reads", members: 3, prefix: founded, followerCommit: true, terms: 2,
		steps: times{forward: 1, followerRead: 1, campaign: 1, loseMessage: 1},
		goals: []goal{commitsFirstIn(1), commitsFirstIn(2)}},
	{name: "offer_disks", members: 3, prefix: founded, followerCommit: true, terms: 2,
		steps: times{forward: 1, wipe: 1, restart: 1, campaign: 1, loseMessage: 1},
		only:  takers{forward: "b"},
		goals: []goal{commitsFirstIn(1), commitsFirstIn(2)}},
	{name: "offer_change", members: 4, prefix: founded, followerCommit: true, terms: 2, safetyOnly: true,
		steps: times{forward: 1, replaceCByD: 1, arriveLate: 1, campaign: 1, loseMessage: 0},
		only:  takers{forward: "c", replaceCByD: "a", arriveLate: "c", campaign: "b"},
		goals: []goal{commitsFirstIn(1), changeEnds}},
	{name: "offer_transfer", members: 3, prefix: founded, followerCommit: true, terms: 2,
		steps: times{forward: 1, handOver: 1, campaign: 0, loseMessage: 2},
		goals: []goal{commitsFirstIn(1), commitsFirstIn(2)}},
	{name: "offer_witness", members: 3, witnesses: "c", prefix: founded, followerCommit: true, terms: 2,
		steps: times{forward: 1, takeSnapshot: 1, restart: 1, campaign: 1, loseMessage: 1},
		only:  takers{forward: "ab", takeSnapshot: "c"},
		goals: []goal{commitsFirstIn(1)}},
}
