package balance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// Goal is the desired state of a self-repairing cluster.
type Goal struct {
	// Voters maps each group to the number of voters that it should have. Groups that are not in the map are left
	// alone.
	Voters map[raft.GroupID]int
	// States has the processes that are being taken out of service. Their replicas must move elsewhere.
	States map[raft.PeerID]notice.State
	// Dead lists the processes that are considered dead. A replica on such a process is replaced only if its group's
	// leader can't reach it either.
	Dead []raft.PeerID
	// Crashing lists the processes that are in a crash loop. Leaders and replicas are moved off them, even while they
	// answer.
	Crashing []raft.PeerID
	// Unusable holds the voters that must be replaced because they are down or broken; see [Cluster.Unusable].
	Unusable map[Voter]bool
	// NoLeaders lists the processes that should lead a group only if no other voter can.
	NoLeaders []raft.PeerID
	// Slow lists processes that get no more leaders, besides those in any Group.Slow.
	Slow []raft.PeerID
	// Full lists the processes whose disks have filled up. They get a replica only if its group misses a voter, and no other
	// process can take it. They would otherwise be the first choice, because they have lost replicas.
	Full []raft.PeerID
	// GivenUp has, for each group, a process on which its new replica has hung. The group gets a replica there only if no other
	// process can take it.
	GivenUp map[raft.GroupID]raft.PeerID
	// Even allows the moves that are not urgent: those that balance zones, replicas and leaders.
	Even bool
}

// Voter identifies a voting replica by its group and its process.
type Voter struct {
	Group raft.GroupID
	ID    raft.PeerID
}

// These priorities order the groups in a repair plan. Groups that lack a voter come first, then groups that need a
// leadership transfer, then all others, which have priority 0.
const (
	handsOver = 1 + iota
	missesVoter
)

var errCrashesMost = errors.New("at least half of its voters are on processes that keep crashing. It is not " +
	"moved, because it may be the cause: see their logs, and drain them if it is not")

// mayCauseCrashes reports whether g may be crashing its processes: at least two, and at least half, of its voters are
// on crashing ones. Moving g could spread the crashes.
func (goal Goal) mayCauseCrashes(g *group) bool {
	crashing := filter(g.Voters(), func(m Member) bool { return slices.Contains(goal.Crashing, m.ID) })
	return len(crashing) > 1 && 2*len(crashing) >= len(g.Voters())
}

// Repair plans the next steps towards the cluster's desired state. Missing voters come first, then leadership
// transfers.
//
// A plan removes at most one replica per group, and does not rebalance while any group needs repair. So execute the
// plan and call Repair again, until the plan is empty.
func (c Cluster) Repair(goal Goal) Plan {
	p := c.newPlanner()
	p.followGoal(goal)
	p.full, p.states, p.givenUp = goal.Full, goal.States, goal.GivenUp
	p.inCluster, p.noLeaders = true, slices.Concat(goal.NoLeaders, filter(p.ids, p.Leaves))
	p.groups = filter(p.groups, func(g *group) bool { return goal.Voters[g.ID] > 0 })
	for _, id := range goal.Slow {
		p.slow[id] = true
	}
	p.trustAddresses()
	var whole []*group
	even, urgency := goal.Even, map[*group]int{}
	for _, g := range p.byClaimToRoom(goal) {
		from := p.nextToRemove(g, goal)
		refill := g.membersKnown() && len(p.missing(g)) > 0
		if refill || (from != "" && g.unusable(from)) {
			urgency[g] = missesVoter
		}
		switch {
		case len(p.changeable([]*group{g}, from)) == 0:
		case goal.mayCauseCrashes(g) && from == "":
			g.skipped = errCrashesMost
		case urgency[g] == 0 && !g.rejectsTransfers && p.shouldTransfer(g) &&
			(from == g.Leader || g.CheckHealth(g.Leader) == nil):
			// Transfer leadership first: unlike moving a replica, it is quick and needs no additional process. Any move
			// is left to the next plan.
			urgency[g], even, whole = handsOver, false, append(whole, g)
		case from != "":
			p.replace(g, from, goal.Unusable[Voter{g.ID, from}])
		case len(g.Voters()) < goal.Voters[g.ID]:
			urgency[g] = missesVoter
			p.grow(g, goal.Voters[g.ID])
		default:
			whole = append(whole, g)
		}
		p.reserveRefills(g)
		even = even && !refill && len(g.steps) == 0
	}
	// Balancing goes by name, because it would copy the most bytes if it began with the largest groups.
	slices.SortFunc(whole, func(a, b *group) int { return cmp.Compare(a.ID, b.ID) })
	if even {
		p.spreadZones(whole)
		p.spreadReplicas(whole)
	} else {
		whole = filter(whole, p.shouldTransfer)
	}
	p.spreadLeaders(whole, "")
	for _, g := range p.groups {
		p.readdress(g)
		p.planCleanup(g, "")
		if g.skipped != nil && len(g.steps) == 0 && !goal.mayCauseCrashes(g) && p.transferSkipped(g) {
			urgency[g] = handsOver
		}
	}
	slices.SortStableFunc(p.groups, func(a, b *group) int { return urgency[b] - urgency[a] })
	plan := p.plan()
	plan.Repairs = slices.ContainsFunc(p.groups,
		func(g *group) bool { return urgency[g] == missesVoter && len(g.steps) > 0 })
	return plan
}

// transferSkipped plans to move the leadership of a group that can't be repaired now, if its leader should not lead and
// a better voter can be elected. It reports whether it has planned a transfer.
func (p *planner) transferSkipped(g *group) bool {
	if !g.membersKnown() || g.HasWitness() || !p.shouldTransfer(g) {
		return false
	}
	ids := filter(p.electable(g, ""), func(id raft.PeerID) bool { return g.CanElect(id) && !g.unusable(id) })
	if len(ids) == 0 {
		return false
	}
	to := p.nextLeader(ids)
	g.add(StepTransfer, g.Leader, to)
	p.setLeader(g, to)
	return true
}

// followGoal sets each process's state from the goal, overriding the drain records.
func (p *planner) followGoal(goal Goal) {
	for _, id := range p.ids {
		own := *p.Cluster[id]
		own.Crashing = slices.Contains(goal.Crashing, id)
		own.State, p.Cluster[id] = cmp.Or(goal.States[id], notice.Active), &own
	}
}

// trustAddresses marks a member's configured address as stale if its process advertises another. This is safe because
// package cluster configures only advertised addresses. The move would otherwise go unnoticed: peers find the new
// address themselves, so the member never appears down.
func (p *planner) trustAddresses() {
	for _, g := range p.groups {
		for _, m := range filter(g.Members, p.advertisesOtherAddr) {
			p.staleAddresses[address{m.ID, m.Addr}] = true
		}
	}
}

// nextToRemove returns the member that should leave the group next, if any. It is the most urgent one that can be replaced
// now. If none can, it is the most urgent one, so that the plan names the obstacle to replacing that member.
func (p *planner) nextToRemove(g *group, goal Goal) raft.PeerID {
	leavers := goal.leavers(g)
	if len(leavers) == 0 {
		return ""
	}
	for _, id := range leavers {
		if len(leavers) == 1 || p.canReplace(g, id, goal.Unusable[Voter{g.ID, id}]) {
			return id
		}
	}
	return leavers[0]
}

// leavers returns the members that should leave the group, the most urgent first: voters that are down, other unusable voters,
// learners that are down, and members on processes that take no replicas.
func (goal Goal) leavers(g *group) []raft.PeerID {
	var downVoters, brokenVoters, downLearners, working []raft.PeerID
	for _, m := range g.Members {
		_, closed := goal.States[m.ID]
		closed = closed || (slices.Contains(goal.Crashing, m.ID) && !goal.mayCauseCrashes(g))
		switch {
		case m.Incoming():
		case goal.Unusable[Voter{g.ID, m.ID}],
			g.Down(m.ID) && (closed || slices.Contains(goal.Dead, m.ID)):
			if m.Learner {
				downLearners = append(downLearners, m.ID)
			} else if g.Down(m.ID) {
				downVoters = append(downVoters, m.ID)
			} else {
				brokenVoters = append(brokenVoters, m.ID)
			}
		case closed:
			working = append(working, m.ID)
		}
	}
	return slices.Concat(downVoters, brokenVoters, downLearners, working)
}

// canReplace reports whether the group is healthy enough to replace the member, and some process can take the replica.
func (p *planner) canReplace(g *group, from raft.PeerID, overdue bool) bool {
	trial := *g // changeable records its objection in the group
	if len(p.changeable([]*group{&trial}, from)) == 0 {
		return false
	}
	return len(p.targets(g, from)) > 0 || (overdue && p.mayRebuild(g, from) && p.disks[from].Check(g.need()) == nil)
}

// mayRebuild reports whether a voter's replica has failed on a process that may get a new one.
func (p *planner) mayRebuild(g *group, id raft.PeerID) bool {
	return g.isRemovable(id) && g.views[id] != nil && g.views[id].Broken(id) &&
		p.Cluster[id].Managed && !p.Cluster[id].drainedOrRetired()
}

// isRemovable reports whether the member is a voter that may be removed ahead of its replacement.
func (g *Group) isRemovable(id raft.PeerID) bool { return !g.isLearner(id) && g.CheckRemove(id) == nil }

// replace plans to replace g's replica on the given process. It normally adds the new replica first. It removes first
// if the old replica's address keeps the new one out, or if a failed replica must be rebuilt in place.
func (p *planner) replace(g *group, from raft.PeerID, overdue bool) {
	to, ok := p.choose(g, from)
	switch before := p.Predecessor(&g.Group, to); {
	case before != "" && g.isRemovable(from) && g.isRemovable(before):
		from = before
	case ok:
		p.move(g, from, to)
		return
	case overdue && p.mayRebuild(g, from):
		if err := p.disks[from].Check(g.need()); err != nil {
			g.skipped = fmt.Errorf("the replica on %s can't be rebuilt there (%w), and %w", from, err, g.skipped)
			return
		}
		to, g.skipped = from, nil
	default:
		return
	}
	voters := len(g.Voters())
	g.add(StepRemove, from, "")
	for _, m := range g.Members {
		// The removal frees an address for members that have moved, and they may in turn free that of the new replica.
		if p.advertisesOtherAddr(m) && p.Predecessor(&g.Group, m.ID) == from {
			g.add(StepAddress, "", m.ID)
		}
	}
	g.drop(from)
	p.replicas[from]--
	p.join(g, Member{ID: to, Addr: p.Cluster[to].Addr})
	g.steps = append(g.steps, Step{Kind: StepAdd, Group: g.ID, To: to, Voters: voters, AnyTo: true})
}

// Unusable returns the voters that are down or broken, in groups with a working leader. It never includes a voter that
// is merely catching up, however long that takes.
func (c Cluster) Unusable() (voters []Voter) {
	for _, g := range c.newPlanner().groups {
		for _, m := range g.Voters() {
			if g.led && !g.Broken(g.Leader) && g.unusable(m.ID) {
				voters = append(voters, Voter{g.ID, m.ID})
			}
		}
	}
	return voters
}

func (g *group) unusable(id raft.PeerID) bool {
	return g.Down(id) || g.Broken(id) || (g.views[id] != nil && g.views[id].Broken(id))
}

// failure returns an error if at least half of the voters are broken. The cause is then unlikely to be one machine, and
// replacing the voters could destroy the group's only data.
func (g *group) failure() error {
	broken := filter(g.Voters(), func(m Member) bool {
		return g.views[m.ID] != nil && g.views[m.ID].Broken(m.ID)
	})
	if len(broken) == 0 || 2*len(broken) < len(g.Voters()) {
		return nil
	}
	return fmt.Errorf("it has no leader, because %d of its %d voters have failed, and so is left "+
		"alone. Remove the cause, which raftctl groups --problems shows, and restart their processes",
		len(broken), len(g.Voters()))
}

// Settled returns the groups as their leaders report them. It omits a group during a membership change or a split
// brain, when its member list is unreliable.
func (c Cluster) Settled() (groups []Group) {
	for _, g := range filter(c.newPlanner().groups, (*group).membersKnown) {
		groups = append(groups, g.Group)
	}
	return groups
}
