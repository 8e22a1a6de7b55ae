package balance

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// address is where a configuration has a member.
type address struct {
	id   raft.PeerID
	addr string
}

// findStaleAddresses finds the addresses at which leaders miss a member, and none hears it. That a process
// advertises another address proves nothing by itself: the listed one may be a name, or a proxy.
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

// predecessor returns the member that a group still has at the address of another process, if that
// member does not answer elsewhere. The group can't store the address twice.
func (p *planner) predecessor(g *Group, of raft.PeerID) raft.PeerID {
	for _, m := range g.Members {
		if own := p.Cluster[of]; own != nil && own.Addr != "" && own.Addr == m.Addr && m.ID != of &&
			!p.advertisesOtherAddr(m) {
			return m.ID
		}
	}
	return ""
}

// moved returns the members whose process has left the address that the group has for it.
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

// readdress plans to store the new addresses of members, before anything else.
func (p *planner) readdress(g *group) {
	if !g.membersKnown() {
		return
	}
	var steps []Step
	for _, id := range filter(p.moved(g), g.Has) {
		// The step would fail, and so keep the later ones from replacing that predecessor.
		if !p.inCluster || p.predecessor(g.views[g.originalLeader], id) == "" {
			steps, g.skipped = append(steps, Step{Kind: StepAddress, Group: g.ID, To: id}), nil
		}
	}
	g.steps = append(steps, g.steps...)
}

// locate plans to tell a group without a leader where its members are, if some may have moved.
func (p *planner) locate(g *group) {
	if g.originalLeader == "" && !g.forked && !p.majorityLacksReplica(g) &&
		slices.ContainsFunc(g.Voters(), p.advertisesOtherAddr) {
		g.add(StepLocate, "", "")
		g.skipped = nil
	}
}
