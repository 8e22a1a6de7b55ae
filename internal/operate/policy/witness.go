package policy

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A witness has no state machine, so it never replaces a regular voter. A witness that is only briefly down is not
// replaced by a regular member either. That swap would never be undone, so a mere restart would cost the group its
// tie-breaker at a separate site.

func isWitness(m Member) bool { return m.Priority == raft.Witness }

// replacementsFor returns the learners that may be promoted to replace the given voter.
func (p *planner) replacementsFor(out Member) []Member {
	follows := func(m Member) bool {
		return isWitness(m) && !m.Voter && !m.Ineligible && !m.Leaving && m.SilentFor == 0
	}
	witness := isWitness(out) && (!p.gone(out) || slices.ContainsFunc(p.Members, follows))
	return filter(p.candidates, func(in Member) bool { return isWitness(in) == witness })
}

// possible reports whether the Raft core would accept the membership change. A group with a witness needs at least two
// healthy non-witness voters. Every majority must include one, because a witness lacks the full log.
func (p *planner) possible(s Step) bool {
	next := p.after(s)
	same := len(next) == len(p.voters) && len(s.Promote)+len(s.AddVoter) == 0
	if same || !slices.ContainsFunc(next, isWitness) {
		return true
	}
	// The change waits until a promoted learner has the log, even if that learner is behind in applying it. A voter on a
	// full disk has the log too, because it has kept the group from committing further commands.
	current := filter(next, func(m Member) bool {
		return !isWitness(m) && (m.HealthyFor > 0 || slices.Contains(s.Promote, m.Peer) || (p.LacksRoom && m.SilentFor == 0))
	})
	return len(current) >= 2 && len(next)-len(current) <= len(next)/2
}

// evict plans to remove a dead member whose address a joining machine has taken. If too few non-witness voters would
// remain, the same change makes the new machine a voter.
func (p *planner) evict(dead Member, a raft.Peer) []Step {
	s := Step{
		Remove: peers(dead), Why: fmt.Sprintf("%s, and %s runs at its address", describeSilence(dead), a.ID),
	}
	if a.Priority == raft.Witness && dead.Voter && !isWitness(dead) {
		return nil
	}
	if !p.possible(s) && !slices.ContainsFunc(p.Members, func(m Member) bool { return m.ID == a.ID }) {
		s.AddVoter = []raft.Peer{a}
	}
	return []Step{s}
}

// evictBehindMovers is like evict, for a joining machine that has the former address of a member that has moved. That
// member's new address can't be stored while a dead member has it, or has the new address of another such member. The
// step also stores those addresses, because the joining machine may have to vote in the same change.
func (p *planner) evictBehindMovers(a raft.Peer) []Step {
	var moves []raft.Peer
	addr := a.Addr
	for range p.Members {
		tenant := filter(p.Members, func(m Member) bool { return m.Addr == addr })
		if len(tenant) == 0 {
			break
		}
		t := tenant[0]
		if p.dead(t) {
			steps := p.evict(t, a)
			for i := range steps {
				steps[i].Move = moves
				steps[i].Why = describeSilence(t) + ", and another member runs at its address"
			}
			return steps
		}
		if t.SilentFor > 0 {
			break
		}
		addr = t.FoundAt
		moves = append(moves, raft.Peer{ID: t.ID, Addr: addr})
	}
	return nil
}

// witnessWaits returns why a running witness has no vote, or "" if there is nothing to report.
func (p *planner) witnessWaits() string {
	idle := filter(p.candidates, isWitness)
	switch {
	case len(idle) == 0 || slices.ContainsFunc(p.voters, isWitness):
		return ""
	case len(p.voters) == 1:
		return fmt.Sprintf("the witness %s votes only beside two full members", idle[0].ID)
	case len(p.voters) >= p.Voters:
		return fmt.Sprintf("the witness %s has no vote, because %d full members vote: to give it one, "+
			"remove one of them, or raise Voters (--voters) on every machine", idle[0].ID, len(p.voters))
	}
	return ""
}
