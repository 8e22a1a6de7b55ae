package explore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
)

// move is a step with its members, and with the moment at which it ends.
type move struct {
	step      *step
	who, whom int
	cut       bool  // the conversation is cut off
	delivered int16 // messages before that
	late      bool  // the next message is kept back
}

// String returns the sentence by which scripts and reports name the move.
func (m move) String() string {
	s := strings.NewReplacer("X", string(ids[m.who]), "Y", string(ids[m.whom])).Replace(m.step.name)
	switch {
	case m.late:
		return fmt.Sprintf("%s (message %d is late)", s, m.delivered+1)
	case m.cut:
		return fmt.Sprintf("%s (message %d is lost)", s, m.delivered+1)
	}
	return s
}

// successors calls visit with each position that a move within the world's bounds leads to.
func (e *explorer) successors(p *position, visit func(move, *position)) {
	for _, step := range allSteps {
		from, kind := *p, cmp.Or(step.kind, step)
		if !e.spend(&from, kind) || (step.recoveryTerm != 0 && !e.takeRecoveryTerm(&from, step.recoveryTerm)) {
			continue
		}
		e.eachMove(&from, step, func(m move) {
			if only, limited := e.only[kind]; limited && !strings.Contains(only, string(ids[m.who])) {
				return
			}
			e.play(&from, m, func(m move, next *position) {
				to := *next
				term, loses := max(to.states[m.who].Term, to.states[m.whom].Term), m.cut && !m.late
				if to.fault != "" || (term <= e.terms && (!loses || e.spend(&to, loseMessage))) {
					visit(m, &to)
				}
			})
		})
	}
}

// spend counts a step, and reports whether the world allows that.
func (e *explorer) spend(p *position, step *step) bool {
	limit, limited := e.steps[step]
	if !limited {
		return step.free
	}
	n := slices.Index(allSteps, step)
	p.spent[n]++
	return int(p.spent[n]) <= limit
}

// eachMove calls f for each choice of members with which a step is possible.
func (e *explorer) eachMove(p *position, step *step, f func(move)) {
	ofTwo := step.ofTwo()
	for i, who := range p.states[:e.members] {
		for j, whom := range p.states[:e.members] {
			switch {
			case ofTwo == (i == j):
			case step.forAll && i > 0:
			case step == arriveLate && e.states.messages[p.late].To != who.id:
			case step.possible == nil || step.possible(who, whom):
				f(move{step: step, who: i, whom: j})
			}
		}
	}
}

// play calls visit for each moment at which a move may end. It stops at the first fault.
func (e *explorer) play(p *position, m move, visit func(move, *position)) {
	next, late := *p, int32(0)
	switch {
	case m.step.forAll:
		for i, s := range p.states[:e.members] {
			e.put(&next, i, e.states.play(m.step, s, s, 0)[0].who)
		}
		visit(m, &next)
		return
	case m.step == campaign:
		if e.playCampaign(&next, m.who) {
			visit(m, &next)
		}
		return
	case m.step == arriveLate:
		next.late, late = 0, p.late
	}
	mayKeep := p.late == 0 && p.spent[slices.Index(allSteps, arriveLate)] == 0
	moments := e.states.play(m.step, p.states[m.who], p.states[m.whom], late)
	for n, at := range moments {
		e.put(&next, m.who, at.who)
		if m.whom != m.who {
			e.put(&next, m.whom, at.whom)
		}
		m.cut, m.delivered = n < len(moments)-1, at.delivered
		visit(m, &next)
		if next.fault != "" {
			return
		}
		if mayKeep && at.next != 0 {
			kept, m := next, m
			kept.late, m.late = at.next, true
			visit(m, &kept)
		}
	}
}

// playCampaign lets a member time out, and ask one voter after the other for its pre-vote. It
// reports whether that has begun a term, or shown a fault. No request for a vote has arrived then.
func (e *explorer) playCampaign(p *position, i int) bool {
	term := p.states[i].Term
	ended := func() bool { return p.fault != "" || p.states[i].Term > term }
	// A leader must step down first, and a member with a handicap lets others try first.
	for range 3 {
		who := p.states[i]
		if !who.isDue() {
			return false
		}
		e.put(p, i, e.states.play(timeOut, who, who, 0)[0].who)
		if ended() || p.states[i].requests != nil {
			break
		}
	}
	for j, whom := range p.states[:e.members] {
		if ended() || p.states[i].requestTo(whom.id) < 0 {
			continue
		}
		for _, at := range e.states.play(ask, p.states[i], whom, 0) {
			if !ended() {
				e.put(p, i, at.who)
				e.put(p, j, at.whom)
			}
		}
	}
	return p.fault != "" || (p.states[i].Term > term && p.states[i].Role == core.Candidate)
}
