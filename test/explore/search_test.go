package explore

import (
	"fmt"
	"slices"
)

// visit is a situation that the search has reached.
type visit struct {
	situation
	spent  spent
	before int32 // the visit from which it was reached; -1: this is the first
	same   int32 // an earlier visit to the same situation; -1: there is none
}

// search is a breadth-first search of one world.
type search struct {
	*explorer
	visits  []visit
	latest  map[situation]int32 // visit
	depth   int                 // of the visits that are being expanded
	reached map[string]bool     // goals
}

// finding is a fault, with the situations that lead to it.
type finding struct {
	fault string
	path  []visit
}

// run visits all that can be reached from a position, but gives up after so many visits. It returns
// a shortest way to a fault; nil: there is none.
func (s *search) run(start position, most int) (f *finding, exhausted bool) {
	s.latest, s.reached = map[situation]int32{}, map[string]bool{}
	for i, m := range start.states[:s.members] {
		start.states[i] = s.states.byNumber[m.number]
	}
	f = s.add(-1, &start)
	for at, levelEnd := 0, 1; f == nil && at < len(s.visits); at++ {
		if len(s.visits) > most {
			return nil, false
		}
		if at == levelEnd {
			s.depth, levelEnd = s.depth+1, len(s.visits)
		}
		p := position{situation: s.visits[at].situation, spent: s.visits[at].spent}
		for i, number := range p.members[:s.members] {
			p.states[i] = s.states.byNumber[number]
		}
		s.successors(&p, func(_ move, next *position) {
			if f == nil {
				f = s.add(int32(at), next)
			}
		})
	}
	return f, f == nil
}

// add checks a position and queues it, unless its situation was reached with no more of any step.
func (s *search) add(before int32, p *position) *finding {
	same, known := s.latest[p.situation]
	if !known {
		same = -1
	}
	for v := same; v >= 0 && p.fault == ""; v = s.visits[v].same {
		if s.visits[v].spent.within(&p.spent) {
			return nil
		}
	}
	s.latest[p.situation] = int32(len(s.visits))
	s.visits = append(s.visits, visit{p.situation, p.spent, before, same})
	if fault := s.check(p); fault != "" {
		return &finding{fault, s.pathTo(int32(len(s.visits) - 1))}
	}
	for _, g := range s.goals {
		if !s.reached[g.name] && g.reachedBy(p.states[:s.members]) {
			s.reached[g.name] = true
		}
	}
	return nil
}

func (s *spent) within(o *spent) bool {
	for i := range s {
		if s[i] > o[i] {
			return false
		}
	}
	return true
}

// pathTo returns the visits that lead to one, without the first.
func (s *search) pathTo(v int32) (path []visit) {
	for ; v > 0; v = s.visits[v].before {
		path = append(path, s.visits[v])
	}
	slices.Reverse(path)
	return path
}

func (s *search) String() string {
	return fmt.Sprintf("%d states, depth %d; %d states of members, %d steps, %d runs with timers",
		len(s.latest), s.depth, len(s.states.byNumber), len(s.states.outcomes), len(s.liveness))
}
