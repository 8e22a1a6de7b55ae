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
// Without it a group could stay leaderless forever although a majority is up. The only voter that may lead might lack
// entries, or have lost its vote along with its disk, and only a leader can repair either.
//
// It changes who may campaign ([Core.electable]), by overriding restrictions such as the priority NeverLeader. A member
// campaigns as an interim leader in two cases:
//
//   - It has refused a candidate that may lead, because the candidate's log is shorter.
//   - A voter that may lead keeps granting it pre-votes, but does not campaign. That voter may lack the configuration
//     that lets it lead, or have an empty log.
//
// A voter that is down causes neither case. A single granted pre-vote is not enough, because a voter that does campaign
// also grants pre-votes between its attempts.

// grants holds the first and the last time at which an electable voter granted this member a pre-vote instead of
// campaigning itself. It is zero if that has not happened.
type grants struct{ first, last time.Duration }

// noteRefusedCandidate is called when this member refuses a candidate whose log is shorter. If the candidate may lead
// but this member may not, the election could be stuck. So it records the time, and may later lead temporarily to bring
// the candidate up to date.
func (c *Core) noteRefusedCandidate(candidate raft.PeerID) {
	conf := c.configuration()
	self, member := conf.Peer(c.o.ID)
	// If this member is being removed, take its priority from the previous configuration, in which its vote may still
	// be needed.
	if !member {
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
//   - It has refused a candidate with a shorter log. A witness then campaigns at once, because under load it is often
//     ahead of the other follower, so this is an ordinary failover. A member that has just stepped down, because it
//     could not bring a voter up to date, waits longer so that the others go first.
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

// grantLife returns how long a granted pre-vote counts as evidence that a voter is up but does not campaign. The
// evidence must last until the election timer fires again, which takes longer under overload.
func (c *Core) grantLife() time.Duration { return c.times.interimLeader + 2*c.timerSlack() }

// lastPriorityDelay is how long the voters of the lowest priority wait for all others.
func (c *Core) lastPriorityDelay() time.Duration {
	return time.Duration(c.ranking().priorityCount()) * c.o.ElectionTimeout
}

// isLeaderlessNeverLeader reports whether this member has no leader, and only its configured priority NeverLeader keeps
// it from campaigning. Such a member checks whether the other voters fail to campaign, and leads temporarily if so.
//
// A voter that is barred only because its state machine has diverged must not do that. Nor may a member whose peers run
// another Raft library, because it can't know when they should have campaigned.
func (c *Core) isLeaderlessNeverLeader() bool {
	conf := c.configuration()
	self, _ := conf.Peer(c.o.ID)
	return self.Priority <= raft.NeverLeader && c.role == Follower && c.leader == "" && c.founded() &&
		conf.IsVoter(c.o.ID) && conf.Counts(c.o.ID, c.incarnation()) && !c.lacksState() && !c.o.Foreign
}

// lookForIdleVoters runs on a leaderless member with priority NeverLeader, to find electable voters that are up but
// don't campaign. It requests pre-votes from them once each has had time to campaign. The replies go to noteIdleVoter,
// and never start a campaign directly.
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

// noteIdleVoter records that an electable voter has granted this member a pre-vote. So that voter is up and has no
// leader, and its log is not ahead of this member's. If that lasts, this member campaigns despite its priority
// NeverLeader. It keeps recording grants during that campaign.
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

// noteGrantedCandidate is called when this member grants a pre-vote. If the candidate may lead, this member discards
// its evidence that no such voter campaigns. Stepping in as an interim leader would be pointless: if the candidate
// can't win, this member would do no better.
func (c *Core) noteGrantedCandidate(id raft.PeerID) {
	if c.ranking().letsLead(id) {
		c.leaderless.grants = grants{}
	}
}

// askForInterimLeader prompts another voter to lead temporarily. It runs on a voter that can't campaign because its
// disk was replaced. Only a leader can restore its vote, but all other voters may have priority NeverLeader. So it
// requests pre-votes as if its log were empty. A voter that refuses the request then campaigns despite its priority;
// see noteRefusedCandidate.
//
// A voter whose state machine is recorded as diverged does the same, because the others may have a newer configuration
// that clears that record.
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
