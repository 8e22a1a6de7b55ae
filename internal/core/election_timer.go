package core

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The election timer decides when a member asks for pre-votes, and why. No other file sets it: they
// report what has happened, or call askWithin or pauseCandidacy. figure2_election.go has the
// overview.
//
// The paper has one reason to campaign, a timeout, and with that alone every failover takes one to
// two election timeouts. This timer adds three reasons: a suspected leader, a blocked leader, and a
// leader that hands over.
//
// It changes one decision of the paper, when a follower becomes a candidate. A wrong time can delay
// an election, but never affects safety.

// reason is why a member wants to lead.
type reason uint8

const (
	noReason        reason = iota // it leads, or is content with its leader
	noLeader                      // it knows no leader
	leaderSuspected               // its failure detector suspects the leader
	leaderBlocked                 // the leader says that it makes no progress, see blocked_leader.go
	leaderInvites                 // the leader hands over to this member, see paper_transfer.go
)

// candidacy is a member's plan to become the leader. A new reason replaces the whole plan.
type candidacy struct {
	reason reason
	since  time.Duration // when the reason arose
	at     time.Duration // when candidacyDue takes the next step

	asked     bool   // it has asked for pre-votes, and not stopped for a rival since
	confirmed bool   // the leader has granted its own pre-vote, so its invitation is not an old one
	released  uint64 // the leader has released the lease promises up to this round
}

// wantedByLeader reports whether the leader itself wants a successor. The requests for votes must
// say so, or voters that still hear the leader would refuse them.
func (k *candidacy) wantedByLeader() bool {
	return k.reason == leaderBlocked || k.reason == leaderInvites
}

// leaderless is what has happened since this member last got a heartbeat, or led. A time is 0 until
// its event has happened.
type leaderless struct {
	dueAt      time.Duration // when its first election was due
	refusedAt  time.Duration // when it first refused a candidate although it may not lead itself
	wasBlocked bool          // its own leadership ended while it was blocked
	standsBack bool          // it has stepped down for a member that has more to send, see witness.go
	removed    bool          // a voter said that it was removed
	recovery   recoveryNews  // see forced_recovery.go

	rivals        // see fast_failover.go
	grants grants // see stand_in.go
}

// When the timer fires.

// electionDeadline returns when tickElection must be called next.
func (c *Core) electionDeadline() time.Duration {
	if c.follows() {
		return min(c.detector.deadline(), c.candidacy.at)
	}
	return c.candidacy.at
}

// tickElection is the Tick of a member that does not lead.
func (c *Core) tickElection() {
	switch changed := c.follows() && c.detector.tick(c.now); {
	case !changed:
	case c.detector.state == lost:
		// The wait for higher priorities counts from a moment that is the same for all followers.
		c.leaderless.dueAt = cmp.Or(c.leaderless.dueAt, c.detector.heardAt+c.o.ElectionTimeout)
		c.setRole(Follower, "", nil)
	case c.candidacy.reason != leaderBlocked: // else it asks already
		// The other detectors get one slot to agree, or the first member in line would be refused.
		c.plan(leaderSuspected, c.now+c.times.slot+c.electionDelay())
	}
	if c.now >= c.candidacy.at {
		c.candidacyDue()
	}
}

// candidacyDue asks for pre-votes if this member should, and plans the next step.
func (c *Core) candidacyDue() {
	k, ask := &c.candidacy, false
	switch {
	case k.reason == leaderInvites: // the leader has abandoned the transfer by now
		c.dropCandidacy()
	case c.leaseForbidsVote(c.term()+1, k.released):
		c.plan(k.reason, c.promise.until+c.electionDelay())
	case k.reason == noLeader:
		ask = c.tryBecomePreCandidate()
	case k.reason == leaderBlocked:
		f := c.fitness()
		ask = f == fit || f == readOnly // else it would do no better
		c.plan(k.reason, c.now+c.o.ElectionTimeout+c.electionDelay())
	case k.reason == leaderSuspected:
		f, age := c.fitness(), c.now-k.since // a lower fitness is better
		ask = f == fit || f < stalled && (age >= c.times.headStart || c.o.Witness)
		c.plan(k.reason, c.now+max(c.allSlots(), age/2)) // others may begin to suspect it later
	}
	if ask {
		c.requestPreVotes()
	}
}

// tryBecomePreCandidate makes a member without a leader a pre-candidate if its time has come, and
// reports whether it is to ask for pre-votes now. In a group's first election it may instead
// campaign on the pre-votes of the last round.
func (c *Core) tryBecomePreCandidate() bool {
	if !c.electable() {
		// It may not lead, so it tries to make another member do so: stand_in.go, quiescence.go.
		c.askForStandIn()
		c.promptVoters()
		c.setRole(Follower, "", nil)
		c.lookForIdleVoters()
		c.restartElectionTimer()
		return false
	}
	if c.tail.Seq() > c.tail.WrittenSeq() {
		// A campaign starts with a write, so a member whose disk is busy can't win one now. To ask for
		// pre-votes again would cancel the very campaign that waits for the disk.
		c.plan(noLeader, c.now+c.o.HeartbeatInterval)
		return false
	}
	c.leaderless.dueAt = cmp.Or(c.leaderless.dueAt, c.now)
	if at := c.leaderless.dueAt + c.priorityDelay(); c.now < at {
		c.setRole(Follower, "", nil)
		c.plan(noLeader, at+c.jitter(c.o.ElectionTimeout))
		return false
	}
	if c.endFoundingRound() {
		c.campaign(false, 0)
		return false
	}
	if c.role != PreCandidate {
		c.ballot.Reset()
	}
	c.ballot, c.previousBallot = c.previousBallot, c.ballot // founding.go reports who has not agreed
	c.setRole(PreCandidate, "", nil)
	c.restartElectionTimer()
	return true
}

// What starts and stops it.

// electAfter forgets earlier elections, and plans the first one of a member that was just started,
// or has just had its peers reset in a forced recovery.
func (c *Core) electAfter(wait time.Duration) {
	c.leaderless = leaderless{}
	c.plan(noLeader, c.now+wait)
}

// restartElectionTimer restarts the election timer of a member that knows no leader.
func (c *Core) restartElectionTimer() {
	if c.leader == "" {
		c.plan(noLeader, c.now+c.drawTimeout())
	}
}

// replanFor sets the election timer anew after a change of role or leader. Former is the leader
// before the change.
func (c *Core) replanFor(former raft.PeerID) {
	switch {
	case c.leader != "":
		c.detector.watch(c.leader)
		c.dropCandidacy()
	case former == c.o.ID:
		c.restartElectionTimer()
	case former != "": // only a leader or a granted vote restarts the election timer (§5.2)
		c.plan(noLeader, c.detector.lostAt)
	}
}

// hearLeader restarts the election timer after a message of the leader. Entries says whether that
// was an AppendEntries.
//
// Only a heartbeat makes this member forget past elections. Entries that come now and then don't
// show that the leader is well: if its heartbeats are lost, this member is not told that the leader
// is blocked, and may be the only one that can replace it.
func (c *Core) hearLeader(entries bool) {
	switch {
	case entries:
		c.leaderless.removed = false // a leader writes to members only
	case c.candidacy.reason == leaderBlocked: // the group still needs a new leader
		c.leaderless = leaderless{refusedAt: c.leaderless.refusedAt}
	default:
		c.leaderless = leaderless{}
	}
	c.detector.hear(c.now, c.drawTimeout())
	if !c.candidacy.wantedByLeader() {
		c.dropCandidacy()
	}
}

// StreamReset reports that the connection over which a peer's messages came has ended, and that the
// transport tries a new one. If that fails, [Core.StreamBroken] follows.
func (c *Core) StreamReset(now time.Duration, from raft.PeerID) {
	c.advance(now)
	if c.follows() && from == c.leader {
		c.detector.expectReconnect()
	}
}

// StreamBroken reports that the connection over which a peer's messages came has ended, and that
// all its messages have been received.
func (c *Core) StreamBroken(now time.Duration, from raft.PeerID) {
	c.advance(now)
	if p := c.peer(from); p != nil {
		p.seen = nil // it has to show again that it works
	}
	if c.follows() && from == c.leader {
		c.detector.disconnect()
		c.plan(leaderSuspected, c.now+c.electionDelay())
	}
}

// noteLeaderBlocked learns from a heartbeat whether the leader is blocked. A follower that was
// blocked itself lets all others try first: two such members must not depose each other while a
// third could serve.
func (c *Core) noteLeaderBlocked(blocked bool, round uint64) {
	switch known := c.candidacy.reason == leaderBlocked; {
	case blocked == known:
	case round < c.support.round: // an old heartbeat in a Host, whose leader may sleep by now
	case !blocked:
		c.dropCandidacy()
	case c.likelyBlocked():
		c.plan(leaderBlocked, c.now+c.o.ElectionTimeout+c.electionDelay())
	default:
		c.plan(leaderBlocked, c.now+c.electionDelay())
	}
	if blocked {
		c.candidacy.released = max(c.candidacy.released, round)
	}
}

// onTimeoutNow asks for pre-votes because the leader wants this member to take over. The leader
// knows that its log is complete, but not which members it reaches. So a transfer that can't
// succeed costs the group only a short pause. The leader repeats its invitation.
func (c *Core) onTimeoutNow(from raft.PeerID, b *message.TimeoutNow) {
	if from != c.leader || c.fitness() >= stalled {
		return
	}
	c.detector.trust(c.now)
	k := &c.candidacy
	if k.reason != leaderBlocked {
		c.plan(leaderInvites, c.now+c.o.ElectionTimeout)
	}
	k.confirmed, k.released = false, max(k.released, b.Round)
	if c.needsReplay() && c.now-k.since < c.times.replayNotice {
		return // the leader may not know yet; the reply to its next heartbeat tells it
	}
	c.requestPreVotes() // at once: no other member was invited
}

// Setting it.

// plan sets the reason of the candidacy, and the time of its next step.
func (c *Core) plan(why reason, at time.Duration) {
	if c.candidacy.reason != why {
		c.candidacy = candidacy{reason: why, since: c.now}
	}
	c.candidacy.at = at
}

func (c *Core) dropCandidacy() { c.plan(noReason, never) }

// askWithin brings the next step of the candidacy forward.
func (c *Core) askWithin(wait time.Duration) {
	c.candidacy.at = min(c.candidacy.at, c.now+wait)
}

// pauseCandidacy keeps the current round of pre-votes from being won, and puts off the next one. A
// pre-candidate stays one: the answers still tell it who is missing, and who objects.
func (c *Core) pauseCandidacy(wait time.Duration) {
	c.candidacy.asked, c.candidacy.at = false, max(c.candidacy.at, c.now+wait)
}

// mayWinPreVote reports whether a quorum of pre-votes would make this member campaign.
func (c *Core) mayWinPreVote() bool {
	return c.candidacy.asked && (c.role == PreCandidate || c.follows())
}
