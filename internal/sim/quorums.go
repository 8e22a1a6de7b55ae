package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// The functions in this file decide which members the simulator may disable while still expecting the group to work.
// The library guarantees a leader if a majority of the voters in the committed configuration have their data and can
// reach each other. That holds even if some of those voters have missed membership changes.

// suffice reports whether the members that satisfy the predicate are enough to keep the group available: they form a
// quorum, and one of them may lead.
func (c *Cluster) suffice(left func(*member) bool) bool {
	return c.areQuorum(left) && !c.history.Excuse(checkers.NobodyMayLead, !c.canLead(left))
}

// areQuorum reports whether the members that satisfy the predicate form a quorum of the committed configuration, and of
// every configuration that may still be committed. With StrictMembership they must also form a quorum of every
// configuration that any member uses.
func (c *Cluster) areQuorum(left func(*member) bool) bool {
	h := c.history
	lacking := func(k *raft.Configuration) bool { return !c.isQuorum(k, left) }
	return !(h.Members().Founded() && lacking(h.Members())) &&
		!h.Excuse(checkers.UnfinishedChange, slices.ContainsFunc(c.upcoming(), lacking)) &&
		!h.Excuse(checkers.StrictMembers, c.strict() && slices.ContainsFunc(c.configurationsInUse(), lacking))
}

func (c *Cluster) strict() bool { return c.swarm.Limits.StrictMembership }

// isQuorum reports whether the members that satisfy the predicate form a quorum of configuration k. A joint
// configuration needs majorities of both the old and the new voters.
func (c *Cluster) isQuorum(k *raft.Configuration, left func(*member) bool) bool {
	counts := func(id raft.PeerID) bool { return c.counts(k, id, left) }
	return checkers.Quorum(k, counts) && checkers.Majority(k.Voters, counts)
}

// counts reports whether a voter satisfies the predicate and can vote in configuration k. It can't if it is permanently
// stopped, or has lost its data since k was created.
func (c *Cluster) counts(k *raft.Configuration, id raft.PeerID, left func(*member) bool) bool {
	m := c.member(id)
	return left(m) && !m.gone && (c.forgetful == nil || m != c.forgetful.m) &&
		(!k.Founded() || checkers.Same(m.Durable.Hard.Incarnation, checkers.Listed(k, id)))
}

// canLead reports whether the members that satisfy the predicate include an electable voter. That must hold in the
// committed configuration, and in every configuration that may still be committed.
func (c *Cluster) canLead(left func(*member) bool) bool {
	for _, k := range append(c.upcoming(), c.history.Members()) {
		if len(k.Voters) > 0 && !slices.ContainsFunc(k.Voters, func(p raft.Peer) bool {
			return p.Priority > raft.NeverLeader && c.counts(k, p.ID, left)
		}) {
			return false
		}
	}
	return true
}

// upcoming returns the uncommitted configurations that may yet be committed.
func (c *Cluster) upcoming() (list []*raft.Configuration) {
	for _, m := range c.members {
		list = append(list, c.history.Uncommitted(m.Member)...)
		if !m.up() {
			continue
		}
		k := m.Status.Changing
		if k == nil && m.inputs > 0 { // m.Status does not yet show a membership change that has just started
			k = m.machine.Status().Changing
		}
		if k != nil {
			list = append(list, k)
		}
	}
	return list
}

// configurationsInUse returns the configurations that the members use, or would use after a restart.
func (c *Cluster) configurationsInUse() (list []*raft.Configuration) {
	for _, m := range c.members {
		list = append(list, m.Configuration(), m.OnDisk())
	}
	return slices.DeleteFunc(list, func(k *raft.Configuration) bool { return len(k.Voters) == 0 })
}

// hasState returns false if the member has lost its state because of a damaged snapshot, or may lose it at the next
// start.
func (m *member) hasState() bool {
	lacks := (m.up() && m.Status.LacksState) || (!m.up() && m.snapshots.Damaged())
	return !m.c.history.Excuse(checkers.DamagedState, lacks)
}

// worksWithout reports whether the other members are enough to keep the group available if the given member fails.
func (c *Cluster) worksWithout(gone *member) bool {
	return c.suffice(func(m *member) bool { return m != gone && m.hasState() })
}

// retire permanently stops the removed machines, in simulations that enable this. That makes recovery harder, because
// lagging members can't learn the current voters from them.
func (c *Cluster) retire() {
	if !c.swarm.Membership.Retires || c.history.Excuse(checkers.StrictMembers, c.strict()) {
		return
	}
	wanted := append(c.upcoming(), c.history.Members())
	for _, m := range c.members {
		lists := func(k *raft.Configuration) bool {
			_, member := k.Peer(m.ID)
			return member
		}
		if !m.gone && c.history.WasMember(m.ID) && !slices.ContainsFunc(wanted, lists) {
			m.stopForGood()
			c.report.Membership.Retired++
		}
	}
}
