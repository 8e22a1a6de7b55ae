package balance

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// Drain plans to move all replicas off a process. The first step closes the process to new replicas, so that none
// arrives while the others leave.
func (c Cluster) Drain(id raft.PeerID, state notice.State) Plan {
	p := c.newPlanner()
	p.movesOnRequest = true
	if now := c.Notices().State(id); now != state && now != notice.Retired {
		p.initialSteps = []Step{{Kind: StepDrain, From: id}}
		if state == notice.Retired {
			p.initialSteps[0].Kind = StepRetire
		}
	}
	groups := p.changeable(filter(p.groups, func(g *group) bool {
		return g.Has(id) || (!g.membersKnown() && slices.Contains(g.holders, id))
	}), id)
	groups = filter(groups, func(g *group) bool { return p.evict(g, id) })
	for _, g := range p.groups {
		p.planCleanup(g, id)
	}
	p.purge(id)
	p.spreadLeaders(filter(groups, func(g *group) bool { return g.originalLeader == id }), id)
	plan := p.plan()
	if len(plan.Steps) > 0 && len(plan.Skipped) == 0 {
		plan.Steps = append(plan.Steps, Step{Kind: StepConfirm, From: id})
	}
	return plan
}

// resume lets a temporarily emptied process receive replicas again.
func (p *planner) resume(id raft.PeerID) {
	if was := p.Cluster[id]; was != nil && was.State == notice.Drained {
		active := *was
		active.State, p.Cluster[id] = notice.Active, &active
		p.initialSteps = append(p.initialSteps, Step{Kind: StepResume, To: id})
	}
}

// Remaining returns the groups that must still leave the process for it to be empty. Leftover replicas count too, if
// the process accepts requests to delete them.
func (c Cluster) Remaining(id raft.PeerID) (ids []raft.GroupID) {
	p := c.newPlanner()
	p.purge(id)
	for _, s := range p.initialSteps {
		ids = append(ids, s.Group)
	}
	for _, g := range p.groups {
		if _, member := g.Member(id); member || (slices.Contains(g.holders, id) && c[id].Managed) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// Knows reports whether the process has answered, belongs to a group, or is recorded as out of service.
func (c Cluster) Knows(id raft.PeerID) bool {
	return id != "" &&
		(c[id] != nil || c.Notices().State(id) != notice.Active || len(c.Remaining(id)) > 0)
}
