package explore

// Prefixes.
const (
	// founded: a leads term 1, and everybody knows that its first entry is committed.
	founded = "a campaigns; a asks b; a asks c; a talks to b; a talks to c;"

	// replaced: d has replaced c, which has missed that. b has a snapshot from before the change and
	// one from after it, and lacks the last command.
	replaced = founded + `b takes a snapshot; a replaces c by d; a talks to d; a talks to b;
		a talks to d; a talks to b; b takes a snapshot; a takes a command; a talks to d;`

	// deposed: b leads term 2. a does not know, and has appended a configuration at a high index.
	deposed = founded + `a takes a command; a takes a command; a takes a command; a takes a command;
		a adds d as a learner; b campaigns; b asks c; b talks to c;`
)

// smallWorlds take about a second each.
var smallWorlds = []*world{
	{name: "founding", members: 3, allMayFound: true, terms: 1,
		steps: times{timeOut: 1, loseMessage: 1}, only: takers{timeOut: "a"},
		goals: []goal{servesInTerm(1), losesVote}},
	{name: "elections", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1, loseMessage: 1},
		goals: []goal{servesInTerm(2)}},
	{name: "late_vote", members: 3, prefix: founded + "b campaigns;", lateVotes: true, terms: 3, safetyOnly: true,
		steps: times{timeOut: 1, arriveLate: 1, campaign: 1, loseMessage: 0},
		only:  takers{timeOut: "b", arriveLate: "b", campaign: "c", talk: "b"},
		goals: []goal{winsByLateVote}},
	{name: "unfinished_writes", members: 3, prefix: founded, terms: 2,
		steps: times{hangDisk: 1, command: 1, restart: 1, campaign: 1, loseMessage: 0},
		only:  takers{hangDisk: "ab", restart: "ab", campaign: "c"},
		goals: []goal{writesPileUp, servesInTerm(2)}},
	{name: "wiped_disk", members: 3, prefix: founded, terms: 2,
		steps: times{wipe: 1, command: 1, keepLeading: 1, campaign: 1, loseMessage: 0},
		only:  takers{wipe: "b", keepLeading: "a"},
		goals: []goal{votesAgain, servesInTerm(2)}},
	{name: "rollback", members: 3, prefix: founded + "a takes a command; a talks to b;", terms: 2,
		steps: times{rollBack: 1, restart: 1, campaign: 1, loseMessage: 0},
		goals: []goal{losesVote, servesInTerm(2)}},
	{name: "change", members: 4, prefix: founded, terms: 2,
		steps: times{replaceCByD: 1, campaign: 1, loseMessage: 0},
		goals: []goal{changeEnds, dLeads}},
	{name: "deposed_leader", members: 4, prefix: deposed, terms: 3,
		steps: times{addD: 1, campaign: 1, loseMessage: 0},
		only:  takers{addD: "b", campaign: "d"},
		goals: []goal{dLeads}},
	{name: "lost_snapshot", members: 4, prefix: replaced, terms: 2,
		steps: times{loseSnapshot: 1, timeOut: 1, campaign: 1, loseMessage: 0},
		only:  takers{timeOut: "c"},
		goals: []goal{lacksState, servesInTerm(2)}},
	{name: "leases", members: 3, prefix: founded, leases: true, terms: 2,
		steps: times{wait: 2, loseStream: 1, restart: 1, campaign: 1, loseMessage: 0},
		only:  takers{campaign: "b", loseStream: "b", restart: "bc"},
		goals: []goal{secondLease}},
	{name: "lease_transfer", members: 3, prefix: founded, leases: true, terms: 2,
		steps: times{handOver: 1, wait: 1, campaign: 0, loseMessage: 1},
		goals: []goal{secondLease}},
}

// largeWorlds take up to a minute or two each.
var largeWorlds = []*world{
	{name: "founding", members: 3, allMayFound: true, terms: 2,
		steps: times{timeOut: 1, restart: 1, campaign: 2, loseMessage: 1},
		only:  takers{timeOut: "a", restart: "ab"},
		goals: []goal{servesInTerm(2), losesVote}},
	{name: "elections", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1},
		goals: []goal{servesInTerm(2)}},
	{name: "any_loss", members: 3, prefix: founded, terms: 2, safetyOnly: true,
		steps: times{command: 1, wipe: 1, restart: 1},
		goals: []goal{servesInTerm(2)}},
	{name: "three_terms", members: 3, prefix: founded, terms: 3,
		steps: times{command: 1, campaign: 2, loseMessage: 1},
		goals: []goal{servesInTerm(3)}},
	{name: "late_message", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1, wipe: 1, arriveLate: 1, campaign: 1, loseMessage: 0},
		only:  takers{wipe: "b"},
		goals: []goal{servesInTerm(2)}},
	{name: "unfinished_writes", members: 3, prefix: founded, terms: 2,
		steps: times{hangDisk: 1, command: 1, restart: 1, loseMessage: 0},
		goals: []goal{writesPileUp, servesInTerm(2)}},
	{name: "wiped_disk", members: 3, prefix: founded, terms: 2,
		steps: times{wipe: 1, command: 1, keepLeading: 1, loseMessage: 1},
		goals: []goal{votesAgain, servesInTerm(2)}},
	{name: "rollback", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1, rollBack: 1, restart: 1, keepLeading: 1, loseMessage: 0},
		goals: []goal{votesAgain, servesInTerm(2)}},
	{name: "change", members: 4, prefix: founded, terms: 2,
		steps: times{replaceCByD: 1, campaign: 2, loseMessage: 1},
		only:  takers{replaceCByD: "a"},
		goals: []goal{changeEnds, dLeads}},
	{name: "removed_leader", members: 3, prefix: founded, terms: 2,
		steps: times{removeA: 1, restart: 1, loseMessage: 1},
		goals: []goal{aIsRemoved}},
	{name: "lost_configuration", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1, takeSnapshot: 1, loseSnapshot: 1, timeOut: 1, campaign: 1,
			loseMessage: 0},
		goals: []goal{standsIn}},
	{name: "damaged_snapshot", members: 3, prefix: founded, terms: 2,
		steps: times{command: 1, takeSnapshot: 1, damageSnapshot: 1, timeOut: 1, campaign: 1,
			loseMessage: 0},
		goals: []goal{standsIn}},
	{name: "lost_snapshot", members: 4, prefix: replaced, terms: 2,
		steps: times{loseSnapshot: 1, timeOut: 1, campaign: 2, loseMessage: 0},
		only:  takers{timeOut: "cd"},
		goals: []goal{lacksState, servesInTerm(2)}},
	{name: "leases", members: 3, prefix: founded, leases: true, terms: 2,
		steps: times{wait: 3, loseStream: 1, restart: 1, handOver: 1, campaign: 1, loseMessage: 0},
		only:  takers{handOver: "a", campaign: "b", loseStream: "b", restart: "bc"},
		goals: []goal{secondLease}},
}
