package discovery

import (
	"cmp"
	"fmt"
	"slices"
)

// attempt is this machine's effort to have a list of founders chosen, by single-decree Paxos. The
// seeds are the acceptors. A round without a ballot only asks who is there, one with a ballot
// collects promises, and one with a proposal collects acceptances.
type attempt struct {
	wait     int // rounds with a quorum before the next ballot
	ballot   Ballot
	proposal []Founder
}

// Order says whether an operator wants the group founded now. The order is never stored, so it
// can't found a second group later.
func (a *Agent) Order(given bool) { a.ordered = given }

// awaitsOrder reports whether this machine may not propose founders for now.
func (a *Agent) awaitsOrder() bool { return a.o.Manual && !a.ordered }

// matches reports whether both machines would found the same kind of group.
func (a *Agent) matches(c *Card) bool {
	return a.o.Expect > 0 && cmp.Or(c.Expect, c.Awaits) == a.o.Expect && c.Terms == a.o.Terms
}

// agrees reports whether both machines take part in a founding, under the same rules. An order to
// one of them holds for both.
func (a *Agent) agrees(c *Card) bool {
	return a.matches(c) && (a.ordered || c.Ordered || !a.o.Manual && c.Awaits == 0)
}

// vote is the acceptor's part. Its card shows the result.
func (a *Agent) vote(c *Card) error {
	r := a.record
	if r.settled() || !a.agrees(c) || c.Ballot.N == 0 || c.Ballot.compare(r.Promised) < 0 {
		return nil
	}
	if r.Promised = c.Ballot; len(c.Proposal) > 0 {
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

// advance is the proposer's part. It reports whether the attempt has entered its next phase.
func (a *Agent) advance(replies map[string]Card) (bool, error) {
	if a.awaitsOrder() && a.o.Expect > 0 {
		a.attempt = attempt{wait: bootstrapWaitRounds}
		a.waiting = "no seed knows of a group, and this machine may not found one by itself: check its " +
			"volume, or run raftctl bootstrap once if the group is new"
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
		*t = attempt{wait: a.rand.IntN(bootstrapWaitRounds)} // so that rivals fall out of step
		return false, nil
	case t.proposal == nil:
		t.proposal = founders[:a.o.Expect]
		slices.SortFunc(t.proposal, byID) // as the member does, before it derives the origin
		latest := slices.MaxFunc(votes, func(x, y Card) int { return x.Accepted.compare(y.Accepted) })
		if len(latest.Value) > 0 { // it may have been chosen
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

// prepare takes a ballot once the wait is over. It is saved first, so that none is used twice.
func (a *Agent) prepare(votes []Card) (bool, error) {
	a.waiting = "enough machines are there: they found the group unless an existing one speaks up"
	if a.attempt.wait--; a.attempt.wait >= 0 {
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

// founders returns the machines that could found the group, in the order of their ids. The last may
// be a witness, if two full members come before it.
func (a *Agent) founders() []Founder {
	list := []Founder{new(a.card()).founder()}
	for _, c := range slices.Backward(a.callers) { // the newest one has the address now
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
	for _, addr := range a.seeds {
		if c, ok := replies[addr]; ok && !a.agrees(&c) {
			text += fmt.Sprintf("; %s differs in Seeds, SeedName, Expect or Bootstrap", addr)
		}
	}
	return text
}
