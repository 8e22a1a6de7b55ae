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

// noteRefusedCandidate is called when this member refuses a candidate whose log is shorter. If this member is not
// allowed to lead, for example because of its priority NeverLeader, then neither of the two can win. So the member
// records the time, and may later lead temporarily to send the candidate the missing entries.
func (c *Core) noteRefusedCandidate(candidate raft.PeerID) {
	conf := c.configuration()
	self, member := conf.Peer(c.o.ID)
	// This member is being removed, but elections may still need it. Look up its priority in the previous
	// configuration.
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
//   - It has refused a candidate with a shorter log, which needs this member's entries in order to win. A witness does
//     not wait, because under load it is often ahead of the other follower. A member that has just led, and failed to
//     supply the entries, waits longer so that others try first.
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

// grantLife returns how long this member assumes that a voter is still up after that voter has granted it a pre-vote.
// The period must last until the election timer fires again, so it grows under overload.
func (c *Core) grantLife() time.Duration { return c.times.interimLeader + 2*c.timerSlack() }

// lastPriorityDelay returns the longest time that any voter delays its campaign in favor of voters with a higher
// priority.
func (c *Core) lastPriorityDelay() time.Duration {
	return time.Duration(c.ranking().priorityCount()) * c.o.ElectionTimeout
}

// isLeaderlessNeverLeader reports whether this member has no leader, and only its configured priority NeverLeader keeps
// it from campaigning. Such a member leads temporarily if no other voter campaigns.
//
// Only the configured priority counts, not a demotion for a diverged state machine. The result is false in a group with
// members of another Raft library, because their election timing is unknown.
func (c *Core) isLeaderlessNeverLeader() bool {
	conf := c.configuration()
	self, _ := conf.Peer(c.o.ID)
	return self.Priority <= raft.NeverLeader && c.role == Follower && c.leader == "" && c.founded() &&
		conf.IsVoter(c.o.ID) && conf.Counts(c.o.ID, c.incarnation()) && !c.lacksState() && !c.o.Foreign
}

// lookForIdleVoters runs on a member with priority NeverLeader when no leader has emerged, although every voter has had
// time to campaign. It sends pre-vote requests merely to learn whether the voters that should campaign are up.
// noteIdleVoter records the replies, which don't count as pre-votes.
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

// noteIdleVoter records that a voter that could lead has granted this member a pre-vote. The grant shows that the voter
// is up, has no leader, and has no newer log. If such grants keep coming and nobody campaigns, this member campaigns
// despite its priority NeverLeader.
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

// noteGrantedCandidate is called when this member grants a pre-vote. If the candidate is allowed to lead, this member
// restarts its wait to become a temporary leader. A regular candidate is now campaigning, and if that one can't win,
// this member would do no better.
func (c *Core) noteGrantedCandidate(id raft.PeerID) {
	if c.ranking().letsLead(id) {
		c.leaderless.grants = grants{}
	}
}

// askForInterimLeader breaks a deadlock. A voter whose disk was replaced can't campaign until a leader has restored its
// vote, but all other voters may have priority NeverLeader. So the voter requests pre-votes as if its log were empty.
// The others refuse, and refusing a shorter log makes them lead temporarily despite their priority; see
// noteRefusedCandidate.
//
// A voter that can't campaign because its state machine is marked as diverged also sends these requests. The others may
// have a newer configuration without the mark.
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
