package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// group returns the members of the leader's configuration, without those that are lost for good. If
// nobody leads it returns all machines.
func (c *Cluster) group() []*member {
	l := c.leader()
	if l == nil {
		return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m.Hostile })
	}
	var list []*member
	for _, m := range c.members {
		if _, member := l.Status.Configuration.Peer(m.ID); member && !m.gone {
			list = append(list, m)
		}
	}
	return list
}

// never is longer than any run.
const never = 1000 * time.Hour

// loseVoter stops one voter for good, if the group can work without it.
func (c *Cluster) loseVoter() {
	if !c.swarm.Membership.Lost || c.isNew() {
		return
	}
	first := swarm.NewStream(c.Seed, 7002).Pick(len(c.members))
	order := slices.Concat(c.members[first:], c.members[:first])
	c.putHelpersFirst(order)
	for _, m := range order {
		if c.history.Members().IsVoter(m.ID) && c.worksWithout(m) {
			m.stopForGood()
			c.report.Membership.Lost++
			return
		}
	}
}

func (m *member) stopForGood() {
	m.switchOff()
	m.gone = true
	m.note("is gone")
}

// switchOff stops the member, and calls off any restart.
func (m *member) switchOff() {
	m.crash(true, never)
	m.Life++
}

// repairMembership acts as the operator after fault injection ends: it corrects addresses, removes lost members, and
// tests one more membership change. It returns how long a voter of the highest priority then takes to become leader.
func (c *Cluster) repairMembership() time.Duration {
	if !c.swarm.Membership.Changes {
		return 0
	}
	deadline := c.now + c.convergenceBound() + 20*c.swarm.Election
	c.await("no change is in progress", func() bool {
		l := c.leader()
		return l != nil && l.Status.Changing == nil && !l.Status.Configuration.Joint() &&
			l.Status.Configuration.Index <= l.Status.Committed && l.Status.Transferring == ""
	}, deadline)
	c.correctKinds()
	c.retryChange(deadline, c.repairs)
	draw := swarm.NewStream(c.Seed, 7003)
	which, who := draw.Unit(), draw.Unit()
	goal := c.oneMoreChange(&c.leader().Status.Configuration, which, who)
	c.retryChange(c.now+c.convergenceBound()+20*c.swarm.Election,
		func(*raft.Configuration) []message.Edit {
			return goal
		})
	c.await("one leader that all follow", c.allFollowLeader, c.now+c.convergenceBound())
	return c.awaitBestLeader()
}

// awaitBestLeader returns how long it took until a voter with the highest priority led.
func (c *Cluster) awaitBestLeader() time.Duration {
	began := c.now
	c.await("the highest priority leads, and all follow", func() bool {
		return c.allFollowLeader() && c.bestLeads()
	}, c.now+c.convergenceBound()+longestPause*c.swarm.Election)
	return c.now - began
}

// longestPause is the longest backoff, in election timeouts, before a leader retries a leadership transfer to a voter
// of higher priority. It is reached after five consecutive failures.
const longestPause = 350

// retryChange requests a membership change from the leader until it succeeds, and fails the run at the deadline. The
// callback computes each attempt's change from the leader's configuration.
func (c *Cluster) retryChange(
	deadline time.Duration, edits func(*raft.Configuration) []message.Edit,
) {
	for {
		if l := c.leader(); l != nil {
			want := edits(&l.Status.Configuration)
			if len(want) == 0 {
				return
			}
			r := c.askChange(l, want, 0, 0)
			c.runWhile(func() bool { return !r.Answered && r.Life == l.Life }, deadline)
			if r.Answered && r.Err == nil {
				return
			}
		}
		c.check(c.now < deadline, "I33 convergence", "not within %v of healing: a change is made%s",
			deadline, c.summary())
		c.runUntil(min(deadline, c.now+c.swarm.Election/4))
	}
}

// repairs returns the edits that remove lost machines and correct the addresses of the others.
func (c *Cluster) repairs(conf *raft.Configuration) (edits []message.Edit) {
	for _, p := range conf.Members() {
		switch m := c.member(p.ID); {
		case m.gone:
			edits = append(edits, message.Edit{Kind: message.EditRemove, Peers: []raft.Peer{p}})
		case m.addr != p.Addr:
			p.Addr = m.addr
			edits = append(edits, message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{p}})
		}
	}
	return c.keepTwoFullVoters(conf, edits)
}

// oneMoreChange returns a final change of the voters, which adds, removes or replaces a machine.
func (c *Cluster) oneMoreChange(conf *raft.Configuration, which, who float64) (edits []message.Edit) {
	var outside []raft.Peer
	for i, p := range c.peers() {
		if _, member := conf.Peer(p.ID); !member && !c.members[i].gone {
			outside = append(outside, p)
		}
	}
	if len(outside) > 0 && (which < 0.7 || len(conf.Voters) == 1) {
		p := outside[swarm.Scale(who, len(outside))]
		edits = append(edits, message.Edit{Kind: message.EditAdd, Peers: []raft.Peer{p}})
	}
	if len(conf.Voters) > 1 && (which >= 0.4 || len(edits) == 0) {
		p := conf.Voters[swarm.Scale(who, len(conf.Voters))]
		edits = append(edits, message.Edit{Kind: message.EditRemove, Peers: []raft.Peer{p}})
	}
	// If the random change is invalid, for example because it removes the last electable voter, change a voter's
	// priority instead.
	if _, err := message.ApplyEdits(conf, edits); err != nil {
		p := conf.Voters[slices.IndexFunc(conf.Voters, func(p raft.Peer) bool { return !isWitness(p) })]
		p.Priority = 0
		return []message.Edit{{Kind: message.EditPriority, Peers: []raft.Peer{p}}}
	}
	return edits
}

// bestLeads reports whether no voter has a higher priority than the leader, apart from the given ones.
func (c *Cluster) bestLeads(except ...raft.PeerID) bool {
	l := c.leader()
	self, _ := l.Status.Configuration.Peer(l.ID)
	for _, p := range l.Status.Configuration.Voters {
		if p.Priority > self.Priority && !slices.Contains(except, p.ID) {
			return false
		}
	}
	return l.Status.Transferring == ""
}

// churn repeatedly closes the connections to a random member of a healthy cluster. That must not cause an election,
// because the other members still hear the leader.
func (c *Cluster) churn(until time.Duration) {
	draw := swarm.NewStream(c.Seed, 7004)
	for c.now < until {
		group := c.group()
		to := group[draw.Pick(len(group))]
		for _, from := range group {
			if from != to {
				c.links[from.Index*len(c.members)+to.Index].disconnect()
			}
		}
		c.runUntil(min(until, c.now+2*c.swarm.Heartbeat+c.swarm.Election/2))
	}
}

// checkRemoved checks that no removed member leads. It also counts the removed members that were not told of their
// removal.
func (c *Cluster) checkRemoved() {
	l := c.leader()
	for _, m := range c.members {
		_, member := l.Status.Configuration.Peer(m.ID)
		if !member && m.up() && m.Configuration().IsVoter(m.ID) && !m.Status.Removed {
			c.report.Membership.Unaware++
		}
		c.check(member || !m.up() || m.Status.Role != core.Leader, "I18 non-members",
			"m%d leads, and is not a member", m.Index)
	}
}

// countChanges updates the statistics on lost disks that leader m has detected, and on membership changes that it has
// completed for an earlier leader.
func (m *member) countChanges(before *core.Status) {
	n, s := &m.c.report.Membership, &m.Status
	if s.Role != core.Leader {
		return
	}
	m.countLosses(before)
	n.Inherited += int(record.Bit(before.Configuration.Joint() && !s.Configuration.Joint() &&
		before.Role == core.Leader && before.Changing == nil))
}
