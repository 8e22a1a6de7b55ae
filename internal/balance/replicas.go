package balance

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// move plans a move that CheckMove allows. The target inherits the role and priority of the source.
func (p *planner) move(g *group, from, to raft.PeerID) {
	m, _ := g.Member(from)
	m.ID = to
	p.join(g, m)
	g.drop(from)
	g.add(StepMove, from, to)
	p.replicas[from]--
	if g.Leader == from {
		g.displaced = true
		p.lead(g, "")
	}
}

// join makes way for a new member, and counts it. A group has one incoming learner at a time.
func (p *planner) join(g *group, m Member) {
	if id := g.Incoming(); id != "" && id != m.ID {
		p.cancel(g)
	}
	g.drop(m.ID)
	g.Members, g.holders = append(g.Members, m), append(g.holders, m.ID)
	p.replicas[m.ID]++
}

func (p *planner) cancel(g *group) {
	g.add(StepCancel, "", g.Incoming())
	g.drop(g.Incoming())
}

func (g *group) drop(id raft.PeerID) {
	g.Members = slices.DeleteFunc(g.Members, func(m Member) bool { return m.ID == id })
	g.holders = slices.DeleteFunc(g.holders, func(other raft.PeerID) bool { return other == id })
}

// evict moves a replica to the best process, and reports whether there is one.
func (p *planner) evict(g *group, from raft.PeerID) bool {
	to, ok := p.choose(g, from, func(to raft.PeerID) error { return p.CheckMove(&g.Group, from, to) })
	if ok {
		p.move(g, from, to)
	}
	return ok
}

// choose returns the best process that check allows, or skips the group. The zone with the fewest
// voters counts most, then a copy that has begun, then the fewest replicas.
func (p *planner) choose(
	g *group, from raft.PeerID, check func(raft.PeerID) error,
) (raft.PeerID, bool) {
	targets := filter(p.ids, func(to raft.PeerID) bool { return check(to) == nil })
	if len(targets) == 0 {
		g.skipped = errors.New("no process can take the replica: each is a member already, is in a " +
			"zone with more of its voters, or does not use admin.WithReplicas")
		return "", false
	}
	cost := func(to raft.PeerID) []int {
		load := p.replicas[to]
		if to == g.Incoming() {
			load = -1
		}
		return []int{p.neighbors(&g.Group, to, from), load}
	}
	return slices.MinFunc(targets, func(a, b raft.PeerID) int {
		return slices.Compare(cost(a), cost(b))
	}), true
}

// improves reports whether moving a voter is allowed, and brings two processes closer together.
// Each such move lowers the sum of the squared counts, so planning ends. Learners stay: the
// application has put them where it reads.
func (p *planner) improves(g *group, from, to raft.PeerID) bool {
	m, _ := g.Member(from)
	return !m.Learner && p.replicas[from] > p.replicas[to]+1 && p.Cluster[from].Managed &&
		p.CheckMove(&g.Group, from, to) == nil
}

// spreadReplicas moves voters from the fullest processes to the emptiest, until no move improves.
func (p *planner) spreadReplicas(groups []*group) {
	for _, g := range filter(groups, func(g *group) bool { return g.Incoming() != "" }) {
		for _, from := range slices.Backward(p.ascending(p.replicas)) {
			if to := g.Incoming(); p.improves(g, from, to) {
				p.move(g, from, to) // it has copied data already
				break
			}
		}
	}
	for moved := true; moved; {
		s := sweep{planner: p, on: map[raft.PeerID][]*group{}, tried: map[pair]int{}}
		for _, g := range groups {
			for _, m := range g.Members {
				s.on[m.ID] = append(s.on[m.ID], g)
			}
		}
		for moved = false; s.moveOne(); {
			moved = true
		}
	}
}

type pair struct{ from, to raft.PeerID }

// sweep tries each replica at most once for each target, so its time is linear in the groups.
type sweep struct {
	*planner
	on    map[raft.PeerID][]*group
	tried map[pair]int // how many of on[from]
}

func (s *sweep) moveOne() bool {
	order := s.ascending(s.replicas)
	for _, from := range slices.Backward(order) {
		for _, to := range order {
			if s.replicas[from] <= s.replicas[to]+1 {
				break
			}
			for at := (pair{from, to}); s.tried[at] < len(s.on[from]); s.tried[at]++ {
				if g := s.on[from][s.tried[at]]; s.improves(g, from, to) {
					s.move(g, from, to)
					return true
				}
			}
		}
	}
	return false
}
