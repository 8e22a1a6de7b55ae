package discovery

import (
	"cmp"
	"fmt"
	"slices"
)

// attempt is the proposer's state in the single-decree Paxos that chooses a group's initial voters. The machines at the
// seed addresses are the acceptors. Setting the ballot field starts the prepare phase, and setting the proposal field
// starts the accept phase.
type attempt struct {
	// wait counts down to the next Paxos ballot, by one for each discovery round that reaches a quorum.
	wait     int
	ballot   Ballot
	proposal []Founder
}

// Order sets whether an operator is asking for the group to be bootstrapped. The request is kept only in memory, so
// that it can't bootstrap a second group after a restart.
func (a *Agent) Order(given bool) { a.ordered = given }

// WaitsForOrder is the result of [Agent.Waiting] while only an operator's order can create the group.
const WaitsForOrder = "no seed knows of a group, and this machine may not found one by itself: check its volume, or run " +
	"raftctl bootstrap once if the group is new"

// awaitsOrder reports whether this machine must wait for an operator's order before it proposes initial voters.
func (a *Agent) awaitsOrder() bool { return a.o.Manual && !a.ordered }

// matches reports whether this machine and the sender of c have the same bootstrap settings.
func (a *Agent) matches(c *Card) bool {
	return a.o.Expect > 0 && cmp.Or(c.Expect, c.Awaits) == a.o.Expect && c.Terms == a.o.Terms
}

// agrees reports whether this machine and the sender of c may bootstrap a group together. Their settings must match. In
// manual mode, an operator must have asked one of them.
func (a *Agent) agrees(c *Card) bool {
	return a.matches(c) && (a.ordered || c.Ordered || (!a.o.Manual && c.Awaits == 0))
}

// vote handles request c as a Paxos acceptor, and persists its promise or accepted value.
func (a *Agent) vote(c *Card) error {
	r := a.record
	if r.settled() || a.hearsSeedlessGroup() || !a.agrees(c) || c.Ballot.N == 0 || c.Ballot.compare(r.Promised) < 0 {
		return nil
	}
	r.Promised = c.Ballot
	if len(c.Proposal) > 0 {
		r.Accepted, r.Value = c.Ballot, c.Proposal
	}
	return a.save(r)
}

func (a *Agent) quorum() int {
	if a.o.Unanimous {
		return max(len(a.seeds), a.o.Expect)
	}
	return len(a.seeds)/2 + 1
}

// advance implements the Paxos proposer. It reports whether the attempt has entered its next phase.
func (a *Agent) advance(replies map[string]Card) (bool, error) {
	if a.hearsSeedlessGroup() {
		a.waiting = a.explainSeedlessGroup()
		return false, nil
	}
	if a.awaitsOrder() && a.o.Expect > 0 {
		a.attempt = attempt{wait: bootstrapWaitRounds}
		a.waiting = WaitsForOrder
		return false, nil
	}
	var votes []Card
	for _, addr := range a.seeds {
		if c, ok := replies[addr]; ok && a.agrees(&c) && a.attempt.grantedBy(&c) {
			votes = append(votes, c)
		}
	}
	t, founders := &a.attempt, a.founders()
	switch lost := len(votes) < a.quorum(); {
	case t.ballot.N == 0 && (lost || len(founders) < a.o.Expect):
		a.waiting = a.explain(replies, len(votes), len(founders))
		return false, nil
	case t.ballot.N == 0:
		return a.prepare(votes)
	case lost || len(founders) < a.o.Expect:
		*t = attempt{wait: a.rand.IntN(bootstrapWaitRounds)} // random backoff for competing proposers
		return false, nil
	case t.proposal == nil:
		t.proposal = founders[:a.o.Expect]
		// Sort the initial voters, because the group is identified by a checksum of the sorted list.
		slices.SortFunc(t.proposal, byID)
		latest := slices.MaxFunc(votes, func(x, y Card) int { return x.Accepted.compare(y.Accepted) })
		// As Paxos requires, propose the accepted value with the highest ballot, because it may already have been
		// chosen.
		if len(latest.Value) > 0 {
			t.proposal = latest.Value
		}
		return true, nil
	}
	return true, a.learn(&Record{Chosen: t.proposal})
}

func (t *attempt) grantedBy(c *Card) bool {
	if t.proposal != nil {
		return c.Accepted == t.ballot
	}
	return t.ballot.N == 0 || c.Promised == t.ballot
}

// prepare counts down the delay before a bootstrap, and then starts the Paxos prepare phase with a new ballot. It saves
// the ballot first, so that no ballot is used twice.
func (a *Agent) prepare(votes []Card) (bool, error) {
	a.waiting = "enough machines have answered: they bootstrap the group unless they discover an existing one"
	a.attempt.wait--
	if a.attempt.wait >= 0 {
		return false, nil
	}
	r := a.record
	for i := range votes {
		r.Promised.N = max(r.Promised.N, votes[i].Promised.N)
	}
	r.Promised = Ballot{r.Promised.N + 1, r.Dir}
	if err := a.save(r); err != nil {
		return false, err
	}
	a.attempt.ballot = r.Promised
	return true, nil
}

// founders returns the candidates for initial voters, sorted by ID. It includes at most one witness, last, and only
// with two or more other candidates.
func (a *Agent) founders() []Founder {
	list := []Founder{new(a.card()).founder()}
	// Iterate from newest to oldest, so that the newest machine wins an address conflict.
	for _, c := range slices.Backward(a.callers) {
		clashes := func(f Founder) bool { return f.ID == c.ID || f.Addr == c.Addr }
		if a.agrees(&c.Card) && !c.settled() && !slices.ContainsFunc(list, clashes) {
			list = append(list, c.founder())
		}
	}
	slices.SortFunc(list, byID)
	full := slices.DeleteFunc(slices.Clone(list), Founder.isWitness)
	if at := slices.IndexFunc(list, Founder.isWitness); at >= 0 && len(full) >= 2 {
		return append(full, list[at])
	}
	return full
}

func byID(x, y Founder) int { return cmp.Compare(x.ID, y.ID) }

func (a *Agent) explain(replies map[string]Card, votes, machines int) string {
	if a.o.Expect == 0 {
		return "no seed knows of a group, and this machine may not found one: check its volume, or " +
			"set Expect if the group is new"
	}
	if votes >= a.quorum() {
		text := fmt.Sprintf("a founding needs %d machines, and this one knows of %d", a.o.Expect,
			machines)
		if a.card().Witness || slices.ContainsFunc(a.callers, func(c caller) bool { return c.Witness }) {
			text += "; only one witness counts, and only beside two full members"
		}
		return text
	}
	text := fmt.Sprintf("a founding needs %d seeds, and has %d", a.quorum(), votes)
	answered := 0
	for _, addr := range a.seeds {
		c, ok := replies[addr]
		if !ok {
			continue
		}
		answered++
		if !a.agrees(&c) {
			text += fmt.Sprintf("; %s differs in Seeds, SeedName, Expect or Bootstrap", addr)
		}
	}
	if answered < a.quorum() && !a.o.Unanimous {
		// Other seeds could bootstrap a second group beside one that is only unreachable, so the advice has a condition.
		text += "; if the group is new or has lost all its disks, start more seeds, or replace those that are gone in " +
			"the seeds of all machines"
	}
	return text
}
