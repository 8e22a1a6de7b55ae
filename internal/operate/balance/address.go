package balance

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// address pairs a member's ID with its address in a group's configuration.
type address struct {
	id   raft.PeerID
	addr string
}

// findStaleAddresses finds configured addresses that differ from the address that the process advertises. Such an
// address may still work, as a DNS name or proxy. So it counts as stale only if all leaders that use it report the
// member as down.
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

func (c Cluster) advertisesOtherAddr(m Member) bool {
	own := c[m.ID]
	return own != nil && own.Addr != "" && own.Addr != m.Addr
}

// Predecessor returns the member of g that keeps the address of the given process from being stored, or "". A
// configuration can't list an address twice. A member that has moved away from the address is no obstacle, unless its own
// new address has a predecessor.
func (c Cluster) Predecessor(g *Group, of raft.PeerID) raft.PeerID {
	// Members may have swapped addresses, so limit the search to one step for each member.
	for range g.Members {
		own := c[of]
		i := slices.IndexFunc(g.Members, func(m Member) bool {
			return own != nil && own.Addr != "" && own.Addr == m.Addr && m.ID != of
		})
		if i < 0 {
			break
		}
		of = g.Members[i].ID
		if !c.advertisesOtherAddr(g.Members[i]) {
			return of
		}
	}
	return ""
}

// moved returns the members whose process is no longer at the address in the group's configuration.
func (p *planner) moved(g *group) (ids []raft.PeerID) {
	for _, m := range g.Members {
		view := g.views[m.ID]
		left := (view != nil && len(view.Members) > 0 && g.Down(m.ID)) || slices.Contains(g.Moved, m.ID)
		// Storing an avoided address again confirms it.
		avoided := view != nil && slices.Contains(g.Avoided, m.ID)
		if (left && p.advertisesOtherAddr(m)) || avoided || p.staleAddresses[address{m.ID, m.Addr}] {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// readdress puts address updates for moved members at the front of the group's plan.
func (p *planner) readdress(g *group) {
	if !g.membersKnown() {
		return
	}
	var steps []Step
	for _, id := range filter(p.moved(g), g.Has) {
		// Skip the update if another member still has the new address. It would fail, and block the planned replacement
		// of that member.
		if !p.inCluster || p.Predecessor(g.views[g.originalLeader], id) == "" {
			steps, g.skipped = append(steps, Step{Kind: StepAddress, Group: g.ID, To: id}), nil
		}
	}
	g.steps = append(steps, g.steps...)
}

// locate plans to send the members' current addresses to a leaderless group, if a voter's address may have changed.
func (p *planner) locate(g *group) {
	if g.originalLeader == "" && !g.forked && !p.majorityLacksReplica(g) &&
		slices.ContainsFunc(g.Voters(), p.advertisesOtherAddr) {
		g.add(StepLocate, "", "")
		g.skipped = nil
	}
}
