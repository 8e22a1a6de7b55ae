package core

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// An interim leader is a member that normally may not lead, but leads just long enough to bring another voter up to
// date. It campaigns, replicates its log, and transfers leadership.
//
// Without it a group could stay leaderless forever although a majority is up: the only voter that
// may lead needs entries, or its vote back, and only a leader can give it those.
//
// It changes who may campaign ([Core.electable]), by lifting limits that other extensions have added to the paper. A
// member campaigns as an interim leader after one of two signs:
//
//   - A voter that may lead campaigns, and this member refuses it because its own log is longer.
//   - That voter would vote for this member, but does not campaign. It may lack the entry that lets
//     it lead, or have no entry at all.
//
// A voter that is down gives neither sign. The second sign must recur, because a voter that merely lacks a quorum
// also gives it between two campaigns.

// grants is the period in which voters that may lead have granted this member pre-votes without campaigning
// themselves. It is zero if there is no such period.
type grants struct{ first, last time.Duration }

// noteRefusedCandidate is called when this member refuses a candidate whose log is shorter. That is a sign that an
// interim leader is needed, if the candidate may lead but this member has priority NeverLeader or lacks its state.
func (c *Core) noteRefusedCandidate(candidate raft.PeerID) {
	conf := c.configuration()
	self, member := conf.Peer(c.o.ID)
	if !member { // this member is being removed, and its vote may still be needed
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

// mustLeadInterim reports whether this member should campaign although it normally may not lead. It does so some time
// after either of two events:
//
//   - It has refused a candidate with a shorter log. A witness does not wait after this event, because under load
//     either follower may be ahead, so this is an ordinary failover. A member that has stepped aside waits longer, so
//     that the others go first.
//   - A voter that may lead has kept granting it pre-votes without campaigning. The wait is needed because that voter
//     may have just started, and still be waiting for voters of higher priority.
func (c *Core) mustLeadInterim() bool {
	l, wait := &c.leaderless, c.times.interimLeader
	if l.steppedAside {
		wait *= 3
	} else if c.o.Witness {
		wait = 0
	}
	return l.refusedAt != 0 && c.now-l.refusedAt >= wait ||
		l.grants.first != 0 && c.now-l.grants.first >= c.lastPriorityDelay()+c.times.interimLeader &&
			c.now-l.grants.last < c.grantLife()
}

// grantLife is how long a granted pre-vote counts as a sign that an interim leader is needed. The grant must count
// until the election timer fires again, so the result includes the timer's extension under overload.
func (c *Core) grantLife() time.Duration { return c.times.interimLeader + 2*c.timerSlack() }

// lastPriorityDelay is how long the voters of the lowest priority wait for all others.
func (c *Core) lastPriorityDelay() time.Duration {
	return time.Duration(c.ranking().priorityCount()) * c.o.ElectionTimeout
}

// isLeaderlessNeverLeader reports whether this member has no leader, and only the priority NeverLeader keeps it from
// campaigning. It is false for a voter that has merely diverged, which must not volunteer its state. It is also false
// among members of another library, which have their own timers, so that their silence proves nothing.
func (c *Core) isLeaderlessNeverLeader() bool {
	conf := c.configuration()
	self, _ := conf.Peer(c.o.ID)
	return self.Priority <= raft.NeverLeader && c.role == Follower && c.leader == "" && c.founded() &&
		conf.IsVoter(c.o.ID) && conf.Counts(c.o.ID, c.incarnation()) && !c.lacksState() && !c.o.Foreign
}

// lookForIdleVoters requests pre-votes from the voters that may lead, once each of them has had time to campaign. The
// replies only show which voters are up, and never start a campaign directly; see noteIdleVoter.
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

// noteIdleVoter is called when a voter grants a pre-vote. That voter is up, has no leader, and has no entry that this
// member lacks. Grants are still recorded while this member campaigns as an interim leader.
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

// noteGrantedCandidate clears the recorded grants when this member grants a pre-vote to a voter that may lead. If
// that voter does not win, an interim leader would do no better.
func (c *Core) noteGrantedCandidate(id raft.PeerID) {
	if c.ranking().letsLead(id) {
		c.leaderless.grants = grants{}
	}
}

// askForInterimLeader runs on a voter that may lead, but whose vote does not count because its data directory was
// replaced. Only a leader can restore its vote, and if all other voters have priority NeverLeader, nobody campaigns.
// So the voter requests pre-votes with an empty log. Another voter that refuses this request then campaigns as an
// interim leader; see noteRefusedCandidate. A voter that is recorded as diverged does the same, because the other
// voters may have a later state comparison that clears its diverged mark.
func (c *Core) askForInterimLeader() {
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
