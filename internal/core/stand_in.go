package core

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A stand-in is a member that normally may not lead, and leads just long enough to bring another
// voter up to date. It campaigns, replicates its log, and hands over.
//
// Without it a group could stay leaderless forever although a majority is up: the only voter that
// may lead needs entries, or its vote back, and only a leader can give it those.
//
// It changes who may campaign ([Core.electable]), by lifting limits that other extensions have
// added to the paper. A member stands in after one of two signs:
//
//   - A voter that may lead campaigns, and this member refuses it because its own log is longer.
//   - That voter would vote for this member, but does not campaign. It may lack the entry that lets
//     it lead, or have no entry at all.
//
// A voter that is down gives neither sign. The second must recur, because a voter that lacks only a
// quorum gives it, too, between two of its campaigns.

// grants is a series of pre-votes from voters that may lead, during which none of them campaigned.
type grants struct{ first, last time.Duration } // 0: there is none

// noteRefusedCandidate is called when this member refuses a candidate because its own log is
// longer. That is the first sign, if the candidate may lead and this member may not: it has the
// priority NeverLeader, or lacks its state.
func (c *Core) noteRefusedCandidate(candidate raft.PeerID) {
	conf := c.configuration()
	self, member := conf.Peer(c.o.ID)
	if !member { // it is being removed, and its vote may still be needed
		self, _ = c.previousConfiguration().Peer(c.o.ID)
	}
	led := c.leader != "" && c.candidacy.reason != leaderBlocked && (!c.o.Witness || c.hearsLeader())
	if c.role != Follower || led ||
		c.ranking().priority(self) != raft.NeverLeader && !c.stateless() && !c.blocksFounding() ||
		!c.ranking().letsLead(candidate) {
		return
	}
	if c.leaderless.refusedAt == 0 {
		c.leaderless.refusedAt = c.now
	}
}

// mustStandIn reports whether this member campaigns although it normally may not lead, because it
// has seen one of the two signs long enough ago. A voter that has not campaigned may just have been
// started, and still wait for higher priorities. A witness does not wait after the first sign:
// under load either follower may be ahead, so this is an ordinary failover.
// A member that has given way lets the others go first.
func (c *Core) mustStandIn() bool {
	l, wait := &c.leaderless, c.times.standIn
	if l.standsBack {
		wait *= 3
	} else if c.o.Witness {
		wait = 0
	}
	return l.refusedAt != 0 && c.now-l.refusedAt >= wait ||
		l.grants.first != 0 && c.now-l.grants.first >= c.lastPriorityDelay()+c.times.standIn &&
			c.now-l.grants.last < c.grantLife()
}

// grantLife is how long a granted pre-vote counts as a sign: beyond the next election timer, which
// lag makes longer.
func (c *Core) grantLife() time.Duration { return c.times.standIn + 2*c.timerSlack() }

// lastPriorityDelay is how long the voters of the lowest rank wait for all others.
func (c *Core) lastPriorityDelay() time.Duration {
	return time.Duration(c.ranking().lastRank()) * c.o.ElectionTimeout
}

// isLeaderlessNeverLeader reports whether this member has no leader, and only the priority
// NeverLeader keeps it from campaigning. A voter that has diverged does not offer its state
// unasked. Members of other libraries have their own timers, so their silence says nothing.
func (c *Core) isLeaderlessNeverLeader() bool {
	conf := c.configuration()
	self, _ := conf.Peer(c.o.ID)
	return self.Priority <= raft.NeverLeader && c.role == Follower && c.leader == "" && c.founded() &&
		conf.IsVoter(c.o.ID) && conf.Counts(c.o.ID, c.incarnation()) && !c.lacksState() && !c.o.Foreign
}

// lookForIdleVoters asks the voters that may lead for pre-votes, once each of them has had the time
// to campaign. The answers elect nobody: see noteIdleVoter.
func (c *Core) lookForIdleVoters() {
	if !c.isLeaderlessNeverLeader() {
		return
	}
	l := &c.leaderless
	if l.dueAt = cmp.Or(l.dueAt, c.now); c.now < l.dueAt+c.lastPriorityDelay() || c.hosted.cutOff {
		return
	}
	addr, _ := c.Address(c.o.ID)
	c.eachVoter(func(id raft.PeerID) {
		if c.ranking().letsLead(id) {
			c.sendTerm(id, c.term()+1, &message.RequestVote{Pre: true, Last: c.tail.Last(), Addr: addr})
		}
	})
}

// noteIdleVoter is called when a voter grants a pre-vote. So it is up, has no leader either, and
// has no entry that this member lacks. The series goes on while this member stands in.
func (c *Core) noteIdleVoter(id raft.PeerID) {
	g := &c.leaderless.grants
	if !c.ranking().letsLead(id) || g.first == 0 && !c.isLeaderlessNeverLeader() {
		return
	}
	if g.first == 0 || c.now-g.last >= 2*c.grantLife() {
		g.first = c.now
	}
	g.last = c.now
}

// noteGrantedCandidate forgets the second sign when a voter that may lead campaigns after all, with
// this member's pre-vote. If that voter does not win, this member would do no better.
func (c *Core) noteGrantedCandidate(id raft.PeerID) {
	if c.ranking().letsLead(id) {
		c.leaderless.grants = grants{}
	}
}

// askForStandIn is for a voter that may lead, but whose vote does not count because its data
// directory was replaced. Only a leader can give it its vote back, and if all others have priority
// NeverLeader, nobody campaigns. So it asks for pre-votes as a candidate with an empty log. It is
// refused, and that makes one of the others campaign: see noteRefusedCandidate. A voter that is
// noted as diverged asks, too: the others may have a later result that clears it.
func (c *Core) askForStandIn() {
	conf := c.configuration()
	p, _ := conf.Peer(c.o.ID)
	diverged := c.ranking().priority(p) != p.Priority
	if !conf.IsVoter(c.o.ID) || conf.Counts(c.o.ID, c.incarnation()) && !diverged ||
		p.Priority <= raft.NeverLeader {
		return
	}
	addr, _ := c.Address(c.o.ID)
	c.eachVoter(func(id raft.PeerID) {
		c.sendTerm(id, c.term()+1, &message.RequestVote{Pre: true, Addr: addr})
	})
}
