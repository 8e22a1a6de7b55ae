package balance

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// move plans a move that CheckMove allows. The target inherits the role and priority of the source.
func (p *planner) move(g *group, from, to raft.PeerID) {
	m, _ := g.Member(from)
	m.ID = to
	p.join(g, m)
	g.drop(from)
	g.steps = append(g.steps, Step{Kind: StepMove, Group: g.ID, From: from, To: to, AnyTo: true})
	p.replicas[from]--
	if g.Leader == from {
		g.displaced = true
		p.setLeader(g, "")
	}
}

// join adds m to g in the plan. A group adds only one replica at a time, so join first cancels any unfinished move to
// another process.
func (p *planner) join(g *group, m Member) {
	if id := g.Incoming(); id != "" && id != m.ID {
		p.cancel(g)
	}
	p.reserve(g, m.ID)
	g.drop(m.ID)
	g.Members, g.holders = append(g.Members, m), append(g.holders, m.ID)
	p.replicas[m.ID]++
}

func (p *planner) cancel(g *group) {
	g.add(StepCancel, "", g.Incoming())
	g.reserved = filter(g.reserved, func(id raft.PeerID) bool { return id != g.Incoming() })
	g.drop(g.Incoming())
}

func (g *group) drop(id raft.PeerID) {
	g.Members = slices.DeleteFunc(g.Members, func(m Member) bool { return m.ID == id })
	g.holders = slices.DeleteFunc(g.holders, func(other raft.PeerID) bool { return other == id })
}

// evict plans to move g's replica off the given process. It returns false if no other process can take the replica.
func (p *planner) evict(g *group, from raft.PeerID) bool {
	to, ok := p.choose(g, from)
	if ok {
		p.move(g, from, to)
	}
	return ok
}

// objection returns an error if the target process can't take a replica of g. The source, from, is empty if the replica
// is added instead of moved.
func (p *planner) objection(g *group, from, to raft.PeerID) error {
	err := p.check(&g.Group, from, to)
	// A cluster's repair removes the member at the target's address first. An operator's plan can't, because after an
	// interruption no later plan would know that the group lacks a voter.
	if err == nil && !p.inCluster && from != "" && p.Leaves(from) && p.isAddrTaken(&g.Group, to) {
		return errAddrTaken
	}
	err = cmp.Or(err, p.checkRoom(g, to))
	// A replica that works is never traded for one that may soon be unusable.
	if err == nil && slices.Contains(p.full, to) && from != "" && !g.unusable(from) {
		return errFilledUp
	}
	return err
}

var errFilledUp = errors.New("the target's disk has been full, and still has little room: enlarge it")

var errAddrTaken = errors.New("the group has the target's address stored for another member: " +
	"start the target at another address")

// isAddrTaken reports whether g lists the address of a process for another member, which keeps that process from joining.
// The destination of an unfinished move does not count, because a new move cancels the unfinished one first.
func (c Cluster) isAddrTaken(g *Group, of raft.PeerID) bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool {
		return m.Addr != "" && m.Addr == c[of].Addr && m.ID != of && !m.Incoming()
	})
}

func (p *planner) targets(g *group, from raft.PeerID) []raft.PeerID {
	return filter(p.ids, func(to raft.PeerID) bool { return p.objection(g, from, to) == nil })
}

// choose returns the best process for a new replica of g. If no process qualifies, it records the reason in g.skipped,
// and returns false.
func (p *planner) choose(g *group, from raft.PeerID) (raft.PeerID, bool) {
	targets := p.targets(g, from)
	if others := filter(targets, func(to raft.PeerID) bool { return to != p.givenUp[g.ID] || to == g.Incoming() }); len(others) > 0 {
		targets = others
	}
	if roomy := filter(targets, func(to raft.PeerID) bool { return !slices.Contains(p.full, to) }); len(roomy) > 0 {
		targets = roomy
	}
	if p.inCluster && slices.Contains(targets, g.Incoming()) {
		// The unfinished move may have passed over the best process. Starting over in each plan would keep a long restore from
		// ever ending. Balancing spreads the zones afterwards.
		return g.Incoming(), true
	}
	to, ok := p.best(&g.Group, from, targets, p.replicas)
	if !ok {
		g.skipped = p.whyNoTarget(g, from)
	}
	return to, ok
}

// best picks the process for a new replica of g from the given candidates. It prefers the zone with the fewest of g's
// voters. Ties go to the destination of an unfinished move, and then to the process with the fewest replicas.
func (c Cluster) best(
	g *Group, from raft.PeerID, targets []raft.PeerID, replicas map[raft.PeerID]int,
) (raft.PeerID, bool) {
	if len(targets) == 0 {
		return "", false
	}
	cost := func(to raft.PeerID) []int {
		load := replicas[to]
		if to == g.Incoming() {
			load = -1
		}
		return []int{c.votersInZone(g, to, from), load}
	}
	return slices.MinFunc(targets, func(a, b raft.PeerID) int {
		return slices.Compare(cost(a), cost(b))
	}), true
}

// whyNoTarget explains why no process can take a replica of g. It names one process for each distinct reason.
func (p *planner) whyNoTarget(g *group, from raft.PeerID) error {
	seen, reasons := []error{errIsMember}, []string(nil)
	for _, to := range p.ids {
		err := p.objection(g, from, to)
		if p.inCluster && err == errDrained {
			err = errUndrain
		}
		if !slices.Contains(seen, err) {
			seen, reasons = append(seen, err), append(reasons, fmt.Sprintf("%s: %v", to, p.explain(g, to, err)))
		}
	}
	text := "no process can take the replica (" +
		cmp.Or(strings.Join(reasons, "; "), "every process is a member already") + "). Add a process"
	switch {
	case p.inCluster && slices.Contains(seen, errZone):
		text += " to the zone of " + string(from)
	case !p.inCluster && from != "" && len(g.Voters()) > 1:
		text += fmt.Sprintf(", or shrink the group with raftctl remove %s --group %s", from, g.ID)
	}
	if slices.Contains(seen, errNoRoom) {
		text += ", or enlarge a disk"
	}
	return errors.New(text)
}

// Substitute picks a new destination for a replica of g, after the planned one has failed. The move must still improve
// the balance, unless the source process has to be emptied, or its replica is unusable. The map has the planned replica
// count of each process.
func (c Cluster) Substitute(
	g *Group, from raft.PeerID, replicas map[raft.PeerID]int, except []raft.PeerID,
) (raft.PeerID, bool) {
	mustMove := c.Leaves(from) || g.Down(from) || g.Broken(from)
	return c.best(g, from, filter(slices.Sorted(maps.Keys(c)), func(to raft.PeerID) bool {
		return !slices.Contains(except, to) && c.check(g, from, to) == nil && c.hadRoom(g, from, to) &&
			!c.isAddrTaken(g, to) && (mustMove || replicas[from] > replicas[to] || c.spreads(g, from, to))
	}), replicas)
}

// Leaves reports whether all replicas must move off a process, because it is unreachable, crashing or out of service.
func (c Cluster) Leaves(id raft.PeerID) bool {
	return c[id] == nil || c[id].drainedOrRetired() || c[id].Crashing
}

// spreads reports whether a move takes a voter to a zone that has fewer of the group's other voters.
func (c Cluster) spreads(g *Group, from, to raft.PeerID) bool {
	return c.votersInZone(g, to, from) < c.votersInZone(g, from, from)
}

// spreadZones moves voters out of the zones that hold the most voters of their group. Each move lowers the number of
// voter pairs that share a zone, so the loop terminates.
func (p *planner) spreadZones(groups []*group) {
	for _, g := range groups {
		for p.spreadOne(g) {
		}
	}
}

func (p *planner) spreadOne(g *group) bool {
	crowding := func(m Member) int { return p.votersInZone(&g.Group, m.ID, m.ID) }
	sources := filter(g.Voters(), func(m Member) bool {
		return crowding(m) > 0 && p.Cluster[m.ID].Managed
	})
	slices.SortStableFunc(sources, func(a, b Member) int {
		return cmp.Or(crowding(b)-crowding(a), p.replicas[b.ID]-p.replicas[a.ID])
	})
	for _, m := range sources {
		targets := filter(p.targets(g, m.ID), func(to raft.PeerID) bool { return p.isAmple(g, to) })
		to, ok := p.best(&g.Group, m.ID, targets, p.replicas)
		if ok && p.spreads(&g.Group, m.ID, to) {
			p.move(g, m.ID, to)
			return true
		}
	}
	return false
}

// improves reports whether moving g's replica is allowed, and narrows the gap between the two processes' replica
// counts. Requiring that makes planning terminate. Learners never move, because the application placed them for local
// reads.
func (p *planner) improves(g *group, from, to raft.PeerID) bool {
	m, _ := g.Member(from)
	return !m.Learner && p.replicas[from] > p.replicas[to]+1 && p.Cluster[from].Managed &&
		p.objection(g, from, to) == nil && p.isAmple(g, to)
}

// spreadReplicas moves voters from the processes with the most replicas to those with the fewest, until no move
// improves the balance.
func (p *planner) spreadReplicas(groups []*group) {
	for _, g := range filter(groups, func(g *group) bool { return g.Incoming() != "" }) {
		for _, from := range slices.Backward(p.ascending(p.replicas)) {
			if to := g.Incoming(); p.improves(g, from, to) {
				// Resume an interrupted replica move, so that the data copied so far is not wasted.
				p.move(g, from, to)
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

// sweep is one pass over all replicas in search of moves that improve the balance. It tries each replica at most once
// per target process, so its running time is linear in the number of groups.
type sweep struct {
	*planner
	on map[raft.PeerID][]*group
	// tried counts, for each pair of source and target process, how many of the source's groups were already considered
	// for a move.
	tried map[pair]int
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
