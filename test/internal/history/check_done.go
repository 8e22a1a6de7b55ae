package history

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// doneIsTrue names the check that an operator command which reports success has had its documented effect:
//
//   - A machine that was emptied of replicas has no vote, and gets none until an operator allows it.
//   - A deleted group acknowledges no write.
//   - A moved replica has moved, and a rebalance has left nothing to clean up.
//
// Moves and rebalances are checked only if no other command or fault could have undone their effect.
const doneIsTrue = "done is true"

func (r *run) checkDone(c *command) {
	r.observe()
	switch c.Verb {
	case Drain, Retire:
		r.checkDrained(c, r.machine(c.From))
	case Delete, DeleteByAPI:
		// If the cluster manages its groups itself, check_calls.go checks deletions instead.
		if !r.Directed {
			c.group.deleted = true
			r.checkDeletionsLast()
		}
	case Move:
		if g := c.group; c.alone && (g.lists(c.From) || !g.conf.IsVoter(c.To)) {
			r.failf(doneIsTrue, "%v is done, but the group has %v", c.Command, g.conf)
		}
	case Rebalance:
		r.checkRebalanced(c)
	}
}

func (r *run) checkDrained(c *command, m *machine) {
	reopened := m.reopenedUntil.After(c.began) || slices.ContainsFunc(r.commands,
		func(other *command) bool { return slices.Contains(other.reopens, m) })
	if reopened && (c.Verb != Retire || r.Directed) {
		return
	}
	m.drained, m.retiredForSure = true, m.retiredForSure || c.Verb == Retire
	for _, g := range r.live() {
		if r.Excuse(checkers.UnseenReplica, r.hidesLostReplica(c, g, m)) {
			m.drained = false
			continue
		}
		holds := !r.Unattended && m.changed.Before(c.began) && r.system.Holds(m.ID, g.name)
		if g.conf.IsVoter(m.ID) || (c.alone && (g.lists(m.ID) || holds)) {
			r.failf(doneIsTrue, "%v is done, but %s has %v, and data there: %t", c.Command, g.name, g.conf,
				holds)
		}
	}
}

// hidesLostReplica reports whether c, a command to move all replicas off m, may have missed group g. That can happen if
// m has lost its disk, and g's other voters did not answer. docs/internals/HOSTS.md documents this limitation.
func (r *run) hidesLostReplica(c *command, g *group, m *machine) bool {
	silent := func(p raft.Peer) bool {
		other := r.machine(p.ID)
		return other != m && (c.Flaky || !other.up || other.changed.After(c.began))
	}
	return !r.Directed && m.wiped && g.lists(m.ID) && !r.system.Holds(m.ID, g.name) &&
		slices.ContainsFunc(g.conf.Voters, silent)
}

// checkDrainsLast checks that a machine does not become a voter after an operator has moved all replicas off it. It may
// become a learner, through a move that was planned earlier. In self-repairing groups (r.Unattended), even that is a
// failure.
func (r *run) checkDrainsLast(g *group, before *raft.Configuration) {
	added := without(g.conf.Voters, before.Voters)
	if r.Unattended {
		added = without(g.conf.Members(), before.Members())
	}
	for _, p := range added {
		if r.machine(p.ID).drained && !g.doomed {
			r.failf(doneIsTrue, "the drain of %s was done, but now %s has %v", p.ID, g.name, g.conf)
		}
	}
}

// checkDeletionsLast checks that each remaining replica of a deleted group rejects a write.
func (r *run) checkDeletionsLast() {
	for _, g := range filter(r.groups, func(g *group) bool { return g.deleted }) {
		for _, m := range r.machines {
			n := r.member(m, g)
			if n == nil {
				continue
			}
			r.spawn(func() {
				if r.write(g, n) == nil {
					r.failf(doneIsTrue, "%s is deleted, but %s has acknowledged a write", g.name, m.ID)
				}
			})
		}
	}
}

func (r *run) checkRebalanced(c *command) {
	if !c.alone || r.Excuse(checkers.LateVerdict, r.disturbed.After(c.began.Add(-verdictDelay))) {
		return
	}
	r.Counts["undisturbed rebalances"]++
	for _, m := range c.reopens {
		m.closed = m.retired
	}
	for _, g := range r.live() {
		if !slices.ContainsFunc(c.reopens, func(m *machine) bool { return g.lists(m.ID) }) {
			// The rebalance covered none of this group's machines.
			continue
		}
		if len(g.conf.Learners) > 0 || g.conf.Joint() {
			r.failf(doneIsTrue, "a rebalance is done, but %s has an unfinished move: %v", g.name, g.conf)
		}
		for _, m := range filter(c.reopens, (*machine).serves) {
			p, member := g.conf.Peer(m.ID)
			if holds := r.system.Holds(m.ID, g.name); holds != member || (member && p.Addr != m.Addr) {
				r.failf(doneIsTrue, "a rebalance is done, but %s has %v, while %s is at %s, and has data: %t",
					g.name, g.conf, m.ID, m.Addr, holds)
			}
		}
	}
}
