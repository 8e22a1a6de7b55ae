package explore

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file has the steps and worlds in which an operator recovers several members. recoveries_checks_test.go checks them.

// A recovery draws a random term. Here each takes one of these that no other has taken, so the search tries each order.
var recoveryTerms = [...]raft.Term{10, 20, 30, 40}

// A world limits these kinds of steps. Each kind has a step for each of recoveryTerms.
var (
	recoverAlone = &step{name: "X is recovered alone", possible: never}
	recoverPair  = &step{name: "X is recovered with Y", possible: never}
	recoverWithD = &step{name: "X is recovered with Y and d", possible: never}
	recoverAll   = &step{name: "X is recovered with all", possible: never}

	restartAll = &step{name: "all members restart", forAll: true, do: alone((*machine).start)}

	// The candidate learns the other's term, waits for the third voter in vain, and asks. If it wins, it sends its log. The
	// only voter needs nobody, and so names the next member.
	electWith = &step{name: "X seeks election with Y",
		possible: func(who, whom *state) bool {
			isAlone := len(who.Configuration.Voters) == 1
			return !who.leads() && who.Configuration.Recovery.Term != 0 &&
				(who.Configuration.IsVoter(whom.id) || (isAlone && whom.id[0]-'a' == (who.id[0]-'a'+1)%3))
		},
		do: func(c *conversation) {
			for round := 0; round < 4 && !c.who.leads(); round++ {
				c.who.now += leap
				c.give(c.who, (*machine).tick)
			}
			heartbeats(c)
		}}
)

func never(_, _ *state) bool { return false }

func recoverySteps() []*step {
	steps := []*step{recoverAlone, recoverPair, recoverWithD, recoverAll, restartAll, electWith}
	for _, term := range recoveryTerms {
		for _, kind := range steps[:4] {
			steps = append(steps, &step{name: fmt.Sprintf("%s in term %d", kind.name, term), kind: kind, recoveryTerm: term,
				possible: func(who, whom *state) bool {
					repeats := !who.Configuration.Founded() && slices.Equal(who.Configuration.Voters, newVoters(kind, who.id, whom.id))
					return who.Term < term && !repeats
				},
				do: func(c *conversation) {
					c.give(c.who, func(m *machine) { m.recoverStopped(term, newVoters(kind, m.id, c.whom.id)) })
				}})
		}
	}
	return steps
}

func newVoters(kind *step, who, whom raft.PeerID) (voters []raft.Peer) {
	for i, id := range ids {
		if id == who || id == whom || (kind == recoverAll && i < 3) || (kind == recoverWithD && i == 3) {
			voters = append(voters, peer(id))
		}
	}
	return voters
}

// takeRecoveryTerm reports whether the world allows a recovery in that term now, and if so records it.
func (e *explorer) takeRecoveryTerm(p *position, term raft.Term) bool {
	taken := &p.past.forks.hasRecovery[slices.Index(recoveryTerms[:], term)]
	if *taken || (e.recoversFirst && p.past.forks.acknowledged[0] != acknowledgement{}) {
		return false
	}
	*taken = true
	return true
}

// Prefixes.
const (
	// stopped: all have the same log, and none leads.
	stopped = founded + "all members restart;"

	// unequal: a has the longest log, and c has the shortest.
	unequal = founded + "a takes a command; a talks to b; a takes a command; all members restart;"

	// withLearner: a leads, and all have the same log, also the learner d.
	withLearner = founded + "a adds d as a learner; a talks to b; a talks to d; a talks to c;"

	// recoveredOnce: a leads after a recovery, which b and c have too. It has left out d.
	recoveredOnce = withLearner + `all members restart;
		a is recovered with all in term 10; a seeks election with b; a talks to c;`
)

var smallRecoveryWorlds = []*world{
	{name: "first_recovery", members: 4, forks: true, terms: 19, safetyOnly: true,
		prefix: withLearner + "a takes a command; a talks to b; all members restart;",
		steps:  wholeElections(times{recoverWithD: 1, electWith: 1, takeSnapshot: 1, talk: 2}),
		only:   takers{recoverWithD: "c", electWith: "c", takeSnapshot: "c", talk: "c"},
		goals:  []goal{staysOut}},
	{name: "abandoned_recovery", members: 3, forks: true, recoversFirst: true, terms: 39,
		prefix: stopped + "c is recovered alone in term 20; c seeks election with a;",
		steps:  wholeElections(times{recoverAll: 2, electWith: 2, command: 1, talk: 1}),
		only:   takers{recoverAll: "ac", command: "a", talk: "a"},
		goals:  []goal{writesAfterRecovery}},
	{name: "recovery_with_writes", members: 3, forks: true, terms: 39,
		prefix: stopped + "c is recovered alone in term 10; c seeks election with a; c takes a command;",
		steps:  wholeElections(times{recoverAll: 2, electWith: 1, takeSnapshot: 1, talk: 1}),
		only:   takers{recoverAll: "ac", takeSnapshot: "a", talk: "a"},
		goals:  []goal{staysOut}},
	{name: "second_recovery", members: 4, forks: true, terms: 29, safetyOnly: true, prefix: recoveredOnce,
		steps: wholeElections(times{recoverWithD: 1, electWith: 1, command: 1, restart: 1, talk: 2}),
		only:  takers{recoverWithD: "c", electWith: "c", command: "a", restart: "b"},
		goals: []goal{staysOut}},
}

var largeRecoveryWorlds = []*world{
	// Here the last leader's write may or may not be committed, and its log may or may not be the recovered one.
	{name: "first_recovery", members: 4, forks: true, terms: 19,
		prefix: withLearner + "a takes a command;",
		steps:  wholeElections(times{restartAll: 1, recoverWithD: 1, electWith: 1, takeSnapshot: 1, talk: 3}),
		only:   takers{recoverWithD: "bc"},
		goals:  []goal{staysOut}},
	{name: "each_recovered", members: 3, forks: true, terms: 39, prefix: unequal,
		steps: wholeElections(times{recoverAll: 3, electWith: 2, command: 1, talk: 1}),
		goals: []goal{writesAfterRecovery}},
	{name: "abandoned_recovery", members: 3, forks: true, terms: 49, safetyOnly: true, prefix: stopped,
		steps: wholeElections(times{recoverAlone: 1, recoverAll: 3, electWith: 3, command: 1, talk: 1}),
		only:  takers{recoverAlone: "c", electWith: "ac", command: "ac", talk: "a", recoverAll: "ac"},
		goals: []goal{writesAfterRecovery, staysOut}},
	{name: "recovered_pairs", members: 3, forks: true, terms: 39, prefix: unequal,
		steps: wholeElections(times{recoverAlone: 1, recoverPair: 2, electWith: 2, command: 1, talk: 1}),
		only:  takers{recoverAlone: "c", recoverPair: "ac", electWith: "ac"},
		goals: []goal{writesAfterRecovery}},
	{name: "second_recovery", members: 4, forks: true, terms: 29, safetyOnly: true, prefix: recoveredOnce,
		steps: wholeElections(times{recoverWithD: 1, electWith: 2, command: 1, restart: 1, takeSnapshot: 1, talk: 2}),
		only:  takers{recoverWithD: "c", restart: "ab", takeSnapshot: "c"},
		goals: []goal{staysOut}},
	// Here the single messages of two elections come between each other.
	{name: "recovery_races", members: 3, forks: true, terms: 23, safetyOnly: true,
		prefix: stopped + "a is recovered with all in term 10; c is recovered with all in term 20;",
		steps:  times{timeOut: 1, campaign: 2, command: 1, talk: 2, loseMessage: 0},
		only:   takers{timeOut: "a", campaign: "ac"},
		goals:  []goal{writesAfterRecovery}},
}

// wholeElections makes electWith the only way to an election, and cuts no conversation off unless the steps say so.
func wholeElections(steps times) times {
	all := times{campaign: 0, ask: 0, loseMessage: 0}
	maps.Copy(all, steps)
	return all
}

var (
	writesAfterRecovery = goal{"a recovered group acknowledges a write", func(m *state) bool {
		return serving(m) && m.Configuration.Recovery.Term != 0 && m.Last.Index > m.Configuration.Index
	}}
	staysOut = goal{"a member refuses a leader for the sake of its writes", func(m *state) bool { return m.ContradictedBy != "" }}
)
