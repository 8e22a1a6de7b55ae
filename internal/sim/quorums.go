package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// The simulator takes members away only as far as the library's guarantee allows. The guarantee is that a majority of
// the committed voters elects a leader, if those voters have their data and reach each other. It holds even if a voter
// has missed membership changes, so an outdated configuration is no reason to spare a member.

// suffice reports whether the group must work with only the members for which left is true.
func (c *Cluster) suffice(left func(*member) bool) bool {
	return c.areQuorum(left) && !c.history.Excuse(checkers.NobodyMayLead, !c.canLead(left))
}

// areQuorum reports whether the members for which left is true are a quorum of every configuration that matters.
func (c *Cluster) areQuorum(left func(*member) bool) bool {
	h := c.history
	lacking := func(k *raft.Configuration) bool { return !c.isQuorum(k, left) }
	return !(h.Members().Founded() && lacking(h.Members())) &&
		!h.Excuse(checkers.UnfinishedChange, slices.ContainsFunc(c.upcoming(), lacking)) &&
		!h.Excuse(checkers.StrictMembers, c.strict() && slices.ContainsFunc(c.configurationsInUse(), lacking))
}

func (c *Cluster) strict() bool { return c.swarm.Limits.StrictMembership }

// isQuorum reports whether the members that are left are a quorum of k, also once k is no longer
// joint.
func (c *Cluster) isQuorum(k *raft.Configuration, left func(*member) bool) bool {
	counts := func(id raft.PeerID) bool { return c.counts(k, id, left) }
	return checkers.Quorum(k, counts) && checkers.Majority(k.Voters, counts)
}

// counts reports whether left is true for a voter, and the voter has the incarnation that k records.
func (c *Cluster) counts(k *raft.Configuration, id raft.PeerID, left func(*member) bool) bool {
	m := c.member(id)
	return left(m) && !m.gone && (c.forgetful == nil || m != c.forgetful.m) &&
		(!k.Founded() || checkers.Same(m.Durable.Hard.Incarnation, checkers.Listed(k, id)))
}

// canLead reports whether one of the members that are left may lead, whichever configuration comes
// into force.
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

// upcoming returns the configurations that are not committed, and still may be.
func (c *Cluster) upcoming() (list []*raft.Configuration) {
	for _, m := range c.members {
		list = append(list, c.history.Uncommitted(m.Member)...)
		if k := m.Status.Changing; k != nil && m.up() {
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

// hasState reports whether a member has its state, or is sure to have it after its start.
func (m *member) hasState() bool {
	lacks := m.up() && m.Status.LacksState || !m.up() && m.snapshots.Damaged()
	return !m.c.history.Excuse(checkers.DamagedState, lacks)
}

// worksWithout reports whether the group must work without the member, if no other one fails.
func (c *Cluster) worksWithout(gone *member) bool {
	return c.suffice(func(m *member) bool { return m != gone && m.hasState() })
}

// retire switches off the removed machines, if the seed has Membership.Retires set. Running machines would tell lagging
// members who the voters are.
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
