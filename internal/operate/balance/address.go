package balance

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// address is a member's address as a group's configuration lists it.
type address struct {
	id   raft.PeerID
	addr string
}

// findStaleAddresses finds outdated member addresses in the groups' configurations. An address is outdated if the
// process now advertises a different one, and all leaders that use the old address report the member as down. A mere
// difference is not enough, because the configured address may be a DNS name or a proxy that still works.
func (p *planner) findStaleAddresses() {
	p.staleAddresses = map[address]bool{}
	for _, g := range filter(p.groups, (*group).membersKnown) {
		for _, m := range g.Members {
			if m.ID == g.Leader || !p.advertisesOtherAddr(m) || slices.Contains(g.Unconfirmed, m.ID) {
				continue
			}
			at := address{m.ID, m.Addr}
			sofar, seen := p.staleAddresses[at]
			p.staleAddresses[at] = g.Down(m.ID) && (sofar || !seen)
		}
	}
}

func (p *planner) advertisesOtherAddr(m Member) bool {
	own := p.Cluster[m.ID]
	return own != nil && own.Addr != "" && own.Addr != m.Addr
}

// predecessor returns the member of g whose configured address the given process has taken over, or "". Such a member
// is in the way, because a configuration can't list an address twice. A member that now advertises a different address
// is ignored.
func (p *planner) predecessor(g *Group, of raft.PeerID) raft.PeerID {
	for _, m := range g.Members {
		if own := p.Cluster[of]; own != nil && own.Addr != "" && own.Addr == m.Addr && m.ID != of &&
			!p.advertisesOtherAddr(m) {
			return m.ID
		}
	}
	return ""
}

// moved returns the members whose process is no longer at the address in the group's configuration.
func (p *planner) moved(g *group) (ids []raft.PeerID) {
	for _, m := range g.Members {
		view := g.views[m.ID]
		left := view != nil && len(view.Members) > 0 && g.Down(m.ID) || slices.Contains(g.Moved, m.ID)
		if left && p.advertisesOtherAddr(m) || p.staleAddresses[address{m.ID, m.Addr}] {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// readdress plans steps that store the new addresses of members, ahead of the group's other steps.
func (p *planner) readdress(g *group) {
	if !g.membersKnown() {
		return
	}
	var steps []Step
	for _, id := range filter(p.moved(g), g.Has) {
		// Don't update a member's address while the configuration lists the new address for another member. The update
		// would fail, and block the later steps that replace the other member.
		if !p.inCluster || p.predecessor(g.views[g.originalLeader], id) == "" {
			steps, g.skipped = append(steps, Step{Kind: StepAddress, Group: g.ID, To: id}), nil
		}
	}
	g.steps = append(steps, g.steps...)
}

// locate plans a step that sends the members' current addresses to a leaderless group, if a voter may have moved.
func (p *planner) locate(g *group) {
	if g.originalLeader == "" && !g.forked && !p.majorityLacksReplica(g) &&
		slices.ContainsFunc(g.Voters(), p.advertisesOtherAddr) {
		g.add(StepLocate, "", "")
		g.skipped = nil
	}
}
