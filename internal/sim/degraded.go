package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// degraded is an optional simulation phase that checks that a healthy majority can serve clients (invariant I38). The
// other members keep dead links, hung disks or hung state machines throughout. The group must still keep a stable
// leader, and apply writes promptly.
func (c *Cluster) degraded() {
	if !c.swarm.Degraded {
		return
	}
	c.endFaults()
	c.retire()
	hasCalls := slices.ContainsFunc(c.members, func(m *member) bool { return len(m.deferredCalls) > 0 })
	c.repair()
	if hasCalls {
		c.runUntil(c.now) // a resumed leader may start a membership change, which the majority must allow for
	}
	healthy := c.majority(swarm.NewStream(c.Seed, 7005))
	if len(healthy) == 0 {
		return
	}
	c.breakOthers(healthy, swarm.NewStream(c.Seed, 7006))
	for until := c.now + c.settleTime(); c.now < until; c.runUntil(c.now + 2*c.swarm.Election) {
		c.tryWrite() // a leader notices that it is blocked only when it has work
	}
	d := &c.report.Degraded
	*d = record.Degraded{}
	began := c.now
	for leads := c.leader(); d.Asked < servingTries; {
		c.tryWrite()
		if l := c.leader(); l != leads {
			leads = l
			d.Changed++
		}
	}
	must, changes := c.mustServe(d.Served), mostChanges
	if c.history.Excuse(checkers.HostileLearner, c.hostileLearner() && d.Changed > changes) {
		// A malicious learner can force an election about once in ten election timeouts, so allow more leader changes.
		changes *= 2 + int((c.now-began)/(9*c.swarm.Election))
	}
	if c.hostileLearner() && c.prefersUnhealthy(healthy) {
		// Require fewer successful writes. The simulated attacker keeps forcing elections, which a faulty high-priority
		// member may win. That can block writes for half of the time.
		must = min(must, servingTries/3)
	}
	if d.Served < must && c.witnessAtLimit(healthy) {
		must -= d.NoRoom
	}
	c.endIfStateWithheld(d.Served >= must)
	c.check(d.Served >= must, "I38 a healthy majority serves",
		"%d of %d writes were acknowledged; the healthy majority is %v%s", d.Served, d.Asked,
		indexes(healthy), c.summary())
	c.check(d.Changed <= changes, "I38 a healthy majority serves",
		"the leader changed %d times; the healthy majority is %v%s", d.Changed, indexes(healthy),
		c.summary())
}

// mostChanges is how often the leader may change while a minority of the members is faulty. It is not 0, because a
// faulty leader may step down late, and its successor may then transfer leadership.
const mostChanges = 4

// hostileLearner reports whether the simulated attacker, which forges messages, is currently a learner of the group.
func (c *Cluster) hostileLearner() bool {
	h := c.members[len(c.members)-1].hostile
	return h != nil && h.isMember()
}

// checkServing checks that a group with a malicious learner still acknowledges most writes. Such a group can't be
// required to keep one leader, because the learner can occasionally depose the leader by sending a higher term.
func (c *Cluster) checkServing() {
	before := c.report.Degraded
	for range servingTries {
		c.tryWrite()
	}
	done := c.report.Degraded.Served - before.Served
	c.check(done >= c.mustServe(done), "I39 no vote, no power",
		"%d of %d writes were acknowledged with a hostile learner%s", done, servingTries, c.summary())
}

// silenceHostile stops the simulated attacker, so that no requests are in flight during the final checks.
func (c *Cluster) silenceHostile() {
	if h := c.members[len(c.members)-1].hostile; h != nil {
		h.silent = true
		// Give the members time to answer the last read requests that the simulated attacker sent.
		c.runUntil(c.now + c.roundTime() + 2*c.swarm.Heartbeat)
		c.await("all members agree and nothing is pending", c.allAgree, c.now+c.convergenceBound())
	}
}

// mustServe returns how many test writes must succeed promptly. It requires fewer if the simulated attacker is a
// learner, because a learner can force elections.
func (c *Cluster) mustServe(served int) int {
	const usual = servingTries * 9 / 10
	if c.history.Excuse(checkers.HostileLearner, served < usual && c.hostileLearner()) {
		return servingTries * 2 / 3
	}
	return usual
}

// prefersUnhealthy reports whether an unhealthy voter has a higher priority than a healthy one.
func (c *Cluster) prefersUnhealthy(healthy []*member) bool {
	conf := c.history.Members()
	return slices.ContainsFunc(conf.Voters, func(p raft.Peer) bool {
		return slices.Contains(c.unhealthy, c.member(p.ID)) &&
			slices.ContainsFunc(healthy, func(m *member) bool {
				q, _ := conf.Peer(m.ID)
				return q.Priority > raft.NeverLeader && q.Priority < p.Priority
			})
	})
}

// servingTries is how many writes are sent to test that a partly faulty cluster still serves clients. Two are sent per
// election timeout.
const servingTries = 60

// settleTime returns how long a cluster with a faulty minority may take to elect a working leader. At worst, messages
// are delayed, and each faulty member in turn leads for five election timeouts.
func (c *Cluster) settleTime() time.Duration { return c.inFlightTime() + 40*c.swarm.Election }

// tryWrite proposes one write at the leader, and records in the run's report whether it is acknowledged promptly.
func (c *Cluster) tryWrite() {
	w, d := &c.swarm, &c.report.Degraded
	next := c.now + w.Election/2
	d.Asked++
	if l := c.leader(); l != nil {
		o, applied := c.writeOne(l), l.Status.Applied
		c.runWhile(func() bool { return o.Fate == checkers.Open || o.Fate == checkers.Placed },
			c.now+w.Election+10*c.roundTime())
		if o.Fate == checkers.Acked {
			d.Served++
		} else if errors.Is(o.err, raft.ErrDiskFull) {
			d.NoRoom++
		}
		c.checkVerdict(l, o.Fate, l.Status.Applied > applied)
	}
	c.runUntil(max(next, c.now))
}

// majority returns a random, minimal set of members that is enough to keep the group available. It returns nil if there
// is no such set.
func (c *Cluster) majority(draw *swarm.Stream) []*member {
	healthy := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool {
		return m.gone || !m.hasState()
	})
	if c.isNew() || !c.canDecide(healthy) {
		return nil
	}
	for n := len(healthy); n > 1; n-- {
		i := draw.Pick(n)
		healthy[i], healthy[n-1] = healthy[n-1], healthy[i]
	}
	c.putHelpersFirst(healthy)
	for i := 0; i < len(healthy); {
		if rest := slices.Delete(slices.Clone(healthy), i, i+1); c.canDecide(rest) {
			healthy = rest
		} else {
			i++
		}
	}
	return healthy
}

// putHelpersFirst sorts the candidates for fault injection, to make recovery hardest for c.away, a member with an
// outdated configuration. The voters that it could ask for the current one come first, and c.away comes last.
func (c *Cluster) putHelpersFirst(list []*member) {
	rank := func(m *member) int {
		switch {
		case m == c.away:
			return 2
		case c.away != nil && c.away.OnDisk().IsVoter(m.ID):
			return 0
		}
		return 1
	}
	slices.SortStableFunc(list, func(a, b *member) int { return rank(a) - rank(b) })
}

func (c *Cluster) canDecide(healthy []*member) bool {
	return c.suffice(func(m *member) bool { return slices.Contains(healthy, m) })
}

// breakOthers injects faults into the unhealthy members until the cluster heals. It may break their links, disks and
// state machines, or switch the members off.
func (c *Cluster) breakOthers(healthy []*member, draw *swarm.Stream) {
	w, n := &c.swarm, len(c.members)
	for _, l := range c.links {
		whole, part := draw.Chance(w.Rate[swarm.DeadLink]), draw.Chance(w.Rate[swarm.DeadLane])
		only := [...]lane{bulk, control}[draw.Pick(2)]
		if l.from == l.to || (slices.Contains(healthy, c.members[l.from]) &&
			slices.Contains(healthy, c.members[l.to])) {
			continue
		}
		if c.fire(swarm.DeadLink, l.from*n+l.to, whole) {
			l.dead = [lanes]bool{true, true, true}
		} else if c.fire(swarm.DeadLane, l.from*n+l.to, part) {
			l.dead[only] = true
		}
	}
	for _, m := range c.members {
		disk, machine := draw.Chance(w.Rate[swarm.DeadDisk]), draw.Chance(w.Rate[swarm.DeadMachine])
		when, off := draw.Wait(5*w.Election), draw.Chance(w.Rate[swarm.DeadMember])
		m.noteOutage()
		if slices.Contains(healthy, m) {
			continue
		}
		c.unhealthy = append(c.unhealthy, m)
		if !m.gone && c.fire(swarm.DeadMember, m.Index, off) {
			m.switchOff()
			continue
		}
		c.after(when, func() {
			m.disk.Held = m.disk.Held || c.fire(swarm.DeadDisk, m.Index, disk)
			if c.fire(swarm.DeadMachine, m.Index, machine) {
				m.hang()
			}
		})
	}
}

func indexes(list []*member) (all []int) {
	for _, m := range list {
		all = append(all, m.Index)
	}
	slices.Sort(all)
	return all
}
