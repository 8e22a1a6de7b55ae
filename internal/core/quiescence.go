package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Quiescence lets a Host run thousands of groups: an idle group sleeps, without timers or messages.
// Hosts exchange one heartbeat for all their groups, and package liveness tells each member which
// processes are live.
//
// Without it every group would send heartbeats all the time, so the cost of an idle process would
// grow with the number of its groups.
//
// A leader and a follower in two Hosts agree to rely on those Host heartbeats for a term. That
// agreement is called liveness support, or support for short. While it holds and the other process
// is live, three decisions of the paper change: the follower runs no election timer, the leader
// counts the follower for check-quorum, and the leader sends heartbeats only for what they carry.
// They are rare while the group is in use (the leader rests), and stop when it is idle (the group
// sleeps). Without support a member behaves like any other.
//
// A Host heartbeat only ever says "that process is still there". It never raises a round, a match
// index or a lease, so no read or commit depends on it.

// Never is the deadline of a member that needs no Tick.
const Never = never

// hosted is what a member of a Host keeps in every role. It stays zero in any other member.
type hosted struct {
	// lag is how long work has lately waited in this process, or in that of a voter.
	lag     time.Duration
	stalled bool // the shards or the disk of this process make no progress
	cutOff  bool // there is no leader, and the processes of too many voters are down to elect one
	begun   bool // ReadLinks has been called
}

// ReadLinks learns from package liveness which processes are live. The owner calls it before the
// other inputs of a turn.
func (c *Core) ReadLinks(now time.Duration) {
	links := c.o.Links
	if links == nil {
		return
	}
	c.advance(now)
	h, self := &c.hosted, links.Self()
	h.lag, h.stalled = self.Lag, self.Stalled
	if h.stalled {
		h.lag = 0 // patience would not help
	}
	for _, v := range c.configuration().Voters {
		if link := links.To(v.ID); link.Up {
			h.lag = max(h.lag, link.Lag)
		}
	}
	if !h.begun && !c.isMember() {
		links.Announce()
	}
	h.begun = true
	if c.support.agreed || c.Asleep() {
		c.observeSleep()
	}
	c.updateLiveness(links.TakeRecheck())
}

// updateLiveness applies what package liveness knows to this member's role. Recheck means that a
// peer's Host seems not to know of its support with this member, which must then be confirmed.
func (c *Core) updateLiveness(recheck bool) {
	switch {
	case c.leading != nil:
		for _, p := range c.leading.peers {
			c.updateFollowerLiveness(p, recheck)
		}
	case c.follows():
		c.updateLeaderLiveness(recheck)
	default:
		c.updateCutOff()
	}
}

// updateCutOff keeps a process that is cut off from asking for votes in all its groups all the
// time, and lets it ask as soon as it reaches a quorum again.
func (c *Core) updateCutOff() {
	was, conf := c.hosted.cutOff, c.configuration()
	c.hosted.cutOff = len(conf.Voters) > 0 &&
		!ballotbox.Agreed(conf, func(id raft.PeerID) bool { return !c.o.Links.To(id).Down() })
	if was && !c.hosted.cutOff {
		c.askWithin(c.allSlots() + c.electionDelay())
	}
}

// flushLinks tells package liveness which peers this member depends on, and sets the timers that
// the member still needs.
func (c *Core) flushLinks() {
	if c.o.Links == nil {
		return
	}
	var stack [8]liveness.Watch
	if c.o.Links.SetWatches(c.appendWatches(stack[:0])) {
		c.updateLiveness(false)
		c.o.Links.SetWatches(c.appendWatches(stack[:0])) // that may have ended the support
	}
	if c.leading != nil {
		c.paceRounds()
	} else if c.follows() {
		c.flushSupport()
	}
}

func (c *Core) appendWatches(watches []liveness.Watch) []liveness.Watch {
	watch := func(id raft.PeerID, run uint32) liveness.Watch {
		if run == 0 {
			return liveness.Watch{Peer: id}
		}
		addr, _ := c.Address(id)
		return liveness.Watch{Peer: id, Term: c.term(), Addr: addr}
	}
	switch {
	case c.leading != nil:
		for _, p := range c.leading.peers {
			watches = append(watches, watch(p.ID, p.support.run))
		}
	case c.follows():
		watches = append(watches, watch(c.leader, c.support.run))
	default:
		c.eachVoter(func(id raft.PeerID) { watches = append(watches, liveness.Watch{Peer: id}) })
	}
	return watches
}

// linksDeadline returns when a member of a Host needs a turn although its other timers are stopped.
func (c *Core) linksDeadline() time.Duration {
	if c.o.Links == nil {
		return never
	}
	at := c.promptDeadline()
	if c.leading != nil && c.leading.sleep.asleep {
		at = c.leading.sleep.until
	}
	for _, m := range c.mismatches { // the status changes
		if end := m.heardAt + c.times.mismatch; end > c.now {
			at = min(at, end)
		}
	}
	return at
}

// keepRevision keeps the revision of a silent peer from expiring. Its Host is live, so it has not
// been restarted with another release.
func (c *Core) keepRevision(id raft.PeerID) {
	for i := range c.revisions {
		if s := &c.revisions[i]; s.id == id {
			s.heardAt = c.now
		}
	}
}

// The follower's side of the support.

// leaderSupport is a follower's side of the support between it and its leader.
type leaderSupport struct {
	run     uint32 // identifies the start of the leader's Host; 0: there is no support
	round   uint64 // the newest round of heartbeats that was heard
	recheck bool   // since that round, the leader's Host has seemed not to know of the support

	agreed   bool          // this member has agreed to sleep, in that round
	last     raft.Index    // the end of its log at that time
	promptAt time.Duration // see promptDeadline

	// The events of the leader's stream that were handled, or came before this member followed it.
	watching          bool
	brokenAt, resetAt time.Duration
}

// answerSupport begins or confirms the support that a heartbeat offers, and returns the answer.
func (c *Core) answerSupport(h *message.Heartbeat) message.Support {
	if c.o.Links == nil {
		return message.Support{}
	}
	b := &c.support
	_, reaches := c.Address(c.leader) // else it could neither answer, nor ask for a heartbeat
	if h.Support.Run != 0 && h.Round >= b.round && reaches {
		b.run, b.round, b.recheck = h.Support.Run, h.Round, false
		c.updateLeaderLiveness(false)
		b.last, b.promptAt = c.tail.Last().Index, c.now
		// An old heartbeat may be about a data directory that this member had before.
		known := h.Acked.Incarnation == c.incarnation() && h.Acked.Last.Index == b.last
		if b.agreed = h.Support.Sleep && known && c.detector.hostLive && c.idle(); !b.agreed {
			b.promptAt += c.o.ElectionTimeout // more heartbeats will come
		}
	}
	if b.run == 0 {
		return message.Support{}
	}
	return message.Support{Run: c.o.Links.Self().Run, Sleep: b.agreed, LeaderLive: c.detector.hostLive}
}

// updateLeaderLiveness stops the failure detector while the leader's Host is live and supports this
// member, and starts it again when that ends.
func (c *Core) updateLeaderLiveness(recheck bool) {
	b, d, link := &c.support, &c.detector, c.o.Links.To(c.leader)
	c.hosted.cutOff = false
	if recheck && !b.recheck && b.run != 0 {
		b.recheck, b.promptAt = true, c.now
	}
	if d.hostLive && link.Run == b.run {
		d.heardAt = max(d.heardAt, min(link.HeardAt, c.now))
		c.keepRevision(c.leader)
	}
	switch {
	case link.Live(b.run) && !b.recheck:
		d.suspend(c.now + c.drawTimeout())
		if c.candidacy.reason == leaderSuspected {
			c.dropCandidacy()
		}
	case d.hostLive:
		d.resume(c.now + c.drawTimeout())
		if !link.Live(b.run) { // a recheck alone is usually about another group
			c.StreamBroken(c.now, c.leader)
		}
	}
}

// flushSupport handles the events of the leader's stream, after the messages that came before them.
// It also asks for a heartbeat if this member needs one.
func (c *Core) flushSupport() {
	b, link := &c.support, c.o.Links.To(c.leader)
	switch {
	case !b.watching || link.Up || c.detector.hostLive || c.detector.state != trusted:
	case link.BrokenAt != b.brokenAt:
		c.StreamBroken(c.now, c.leader)
	case link.ResetAt != b.resetAt:
		c.StreamReset(c.now, c.leader)
	}
	b.watching, b.brokenAt, b.resetAt = true, link.BrokenAt, link.ResetAt
	if b.agreed && b.last != c.tail.Last().Index {
		b.agreed, b.promptAt = false, c.now
	}
	if c.now >= c.promptDeadline() {
		b.promptAt = c.now + c.times.repeat + c.timerSlack()
		c.send(c.leader, &message.Hello{})
	}
}

// promptDeadline returns when a follower asks its leader, which may sleep, for a heartbeat. Until
// it has agreed to sleep it expects them: the leader may have taken an older answer for its last.
func (c *Core) promptDeadline() time.Duration {
	switch b := &c.support; {
	case b.run == 0:
	case b.recheck || c.needsRounds():
		return b.promptAt
	case !b.agreed:
		return b.promptAt + c.times.forgotten + c.timerSlack()
	}
	return never
}

// leaderGone reports whether the leader's Host has stopped being live. Commands then wait for the
// next leader: once they are sent, their outcome would be unknown.
func (c *Core) leaderGone() bool { return c.support.run != 0 && c.detector.state == suspected }

// promptVoters asks the voters for a heartbeat, on behalf of a member that has no leader and can't
// ask for votes. Its leader may be asleep. The voters may be of any release, so it sends
// AskMembers, which all of them understand.
func (c *Core) promptVoters() {
	if c.o.Links == nil || c.removed() {
		return
	}
	addr, _ := c.Address(c.o.ID)
	c.eachVoter(func(id raft.PeerID) {
		if !c.o.Links.To(id).Down() {
			c.send(id, &message.AskMembers{Newest: c.configuration().Index, Addr: addr})
		}
	})
}

// leftOut reports whether a voter has answered promptVoters with a newer configuration that lacks
// this member. It has probably missed its removal, so it asks seldom.
func (c *Core) leftOut() bool {
	newest, _ := c.newestKnown()
	if c.o.Links == nil || newest == c.configuration() {
		return false
	}
	_, member := newest.Peer(c.o.ID)
	return !member && !c.electable()
}

// The leader's side of the support.

// followerSupport is a leader's side of the support between it and a follower.
type followerSupport struct {
	run uint32 // identifies the start of the follower's Host; 0: there is no support

	// As of its last reply:
	repliedAt       time.Duration
	standalone      bool // it is in no Host
	needsHeartbeats bool // it runs its failure detector on this leader's heartbeats

	unoffered uint64        // the last round in which it was offered no support
	askedAt   time.Duration // when the first heartbeat since its last reply was sent; 0: none
	agreed    uint64        // the round in which it has agreed to sleep; 0: it has not
	voidUpTo  uint64        // an agreement to sleep counts only in a later round than this
	settled   bool          // it has answered a later round than voidUpTo

	live         bool          // its Host is live, and has not restarted since the support began
	absent       bool          // it is down or silent, so the group sleeps without it
	probedAt     time.Duration // when it was last sent a heartbeat
	deliveringAt time.Duration // the last progress of a large message to it that was counted
}

// voidAgreement makes the follower agree to sleep again, in a later round than the given one.
func (b *followerSupport) voidAgreement(round uint64) {
	b.agreed, b.voidUpTo, b.settled = 0, round, false
}

// offerSupport returns what a heartbeat to a follower offers: support, and sleep if the group is
// idle.
func (c *Core) offerSupport(p *follower) message.Support {
	if c.o.Links == nil {
		return message.Support{}
	}
	b := &p.support
	b.askedAt, b.probedAt = cmp.Or(b.askedAt, c.now), c.now
	if !c.understands(p.ID, envelope.Revision1) {
		b.unoffered = c.leading.round
		return message.Support{}
	}
	return message.Support{Run: c.o.Links.Self().Run, Sleep: c.leading.sleep.offered != 0 && c.quiet()}
}

// noteSupport learns a follower's answer to offerSupport.
func (c *Core) noteSupport(p *follower, r *message.HeartbeatReply) {
	if c.o.Links == nil {
		return
	}
	b := &p.support
	b.run, b.needsHeartbeats = r.Support.Run, !r.Support.LeaderLive
	b.standalone = b.run == 0 && (r.Round > b.unoffered || !c.understands(p.ID, envelope.Revision1))
	b.repliedAt, b.askedAt, b.absent = c.now, 0, false
	b.settled = b.settled || r.Round > b.voidUpTo
	if !r.Support.Sleep {
		b.agreed, b.voidUpTo = 0, max(b.voidUpTo, r.Round)
	} else if r.Round > b.voidUpTo {
		b.agreed = r.Round
	}
	c.updateFollowerLiveness(p, false)
}

// updateFollowerLiveness records, from the heartbeats between Hosts, whether a follower's process
// is live or absent. While it is live, those heartbeats count as its replies for check-quorum.
func (c *Core) updateFollowerLiveness(p *follower, recheck bool) {
	b, link := &p.support, c.o.Links.To(p.ID)
	c.hosted.cutOff = false
	if recheck {
		b.voidAgreement(c.leading.round)
	}
	if link.DeliveringAt != b.deliveringAt {
		b.deliveringAt = link.DeliveringAt
		c.Delivering(c.now, p.ID)
	}
	// Only its own replies show that a voter keeps answering from a new data directory.
	standsIn := b.askedAt == 0 && !c.voteStatus(p.ID).suspended()
	if b.live && standsIn && link.Run == b.run {
		p.LastReply = max(p.LastReply, min(link.HeardAt, c.now))
	}
	changed := link.Since >= b.repliedAt // else the reply is the later word
	silent := b.askedAt != 0 && c.now-b.askedAt >= SilentAfter*c.o.ElectionTimeout+c.slack()
	if silent || changed && b.run != 0 && link.Run != 0 && link.Run != b.run {
		b.run, b.absent = 0, !b.standalone
	}
	b.live = link.Live(b.run)
	b.absent = !b.live && (b.absent || link.Stalled || link.Down() && changed && !b.standalone)
	if b.absent || !link.Up && link.BrokenAt > p.LastReply {
		p.seen = nil // it has to show again that it works
		b.voidAgreement(c.leading.round)
	}
	if !b.live {
		return
	}
	c.keepRevision(p.ID)
	c.observeLink(p) // also while awake: this turn may be the last one before it sleeps
	if standsIn {
		p.LastReply = c.now
	}
	if c.leading.sleep.asleep && link.HeardAt > b.repliedAt { // what replies would have told
		p.DiskFull = link.DiskFull
		c.keepHostReading(p.ID, link)
	}
	if p.DiskFull != link.DiskFull { // no Host heartbeat would correct its last reply
		b.voidAgreement(c.leading.round)
	}
}

// liveQuorum reports whether this leader and its live followers are a quorum.
func (c *Core) liveQuorum() bool {
	return ballotbox.Agreed(c.configuration(), func(id raft.PeerID) bool {
		p := c.peer(id)
		return id == c.o.ID || p != nil && p.support.live && c.voteStatus(id) == counts
	})
}

// hostedQuorumAt is lastQuorumAt in a Host, given the time that replies alone show.
func (c *Core) hostedQuorumAt(replied time.Duration) time.Duration {
	switch l := c.leading; {
	case c.o.Links == nil:
		return replied
	case c.liveQuorum():
		return c.now
	default:
		return max(replied, l.since, l.sleep.sleptAt) + c.slack()
	}
}

// allRelyOnHosts reports whether every follower that is there relies on the Host heartbeats, so
// that none needs frequent heartbeats from this leader.
func (c *Core) allRelyOnHosts() bool {
	return !slices.ContainsFunc(c.leading.peers, func(p *follower) bool {
		b := &p.support
		return !b.absent && (b.needsHeartbeats || b.probedAt == 0 || !c.o.Links.To(p.ID).Up ||
			p.State == replicator.Snapshot)
	})
}

// answerPrompt sends a heartbeat to an absent follower that has asked for one with promptVoters.
func (c *Core) answerPrompt(from raft.PeerID) {
	if p := c.peer(from); p != nil && c.o.Links != nil && p.support.absent {
		c.planHeartbeat(from)
	}
}

// onPrompt handles a sign that a follower is there, and waits for this leader.
func (c *Core) onPrompt(from raft.PeerID) {
	if p := c.peer(from); p != nil && c.o.Links != nil {
		p.support.voidAgreement(c.leading.round)
	}
}

// planHeartbeat plans a heartbeat for a follower that has lost this leader, or was found at a new
// address. In a Host the next round may be far away.
func (c *Core) planHeartbeat(id raft.PeerID) {
	if c.o.Links != nil && c.leading != nil {
		c.onHello(id)
	}
}

// Sleep. A leader in a Host that has had nothing to do for a while offers sleep with its
// heartbeats. Once every follower has agreed or is absent, and a quorum is live, it stops its
// timers.
//
// No input has to wake it. After every turn, paceRounds asks anew whether it may sleep. And the
// followers need not be told that it is awake, because their trust never depended on its
// heartbeats.

// sleep is what a leader in a Host keeps.
type sleep struct {
	usedAt  time.Duration // when it last had something to do
	offered uint64        // the first round since then that offered sleep; 0: none
	asleep  bool
	until   time.Duration // when it needs a turn while it sleeps
	sleptAt time.Duration // when it last slept or rested
}

// Asleep reports whether this member is idle, and neither sends nor expects heartbeats.
func (c *Core) Asleep() bool {
	if c.leading != nil {
		return c.leading.sleep.asleep
	}
	return c.support.agreed && c.detector.hostLive && c.idle()
}

// idle reports whether this member has stored and applied its whole log, and nobody waits for it.
func (c *Core) idle() bool {
	last := c.tail.Last().Index
	return c.applied == last && c.tail.Durable() == last && c.termDurable() && !c.needsReplay() &&
		c.pendingBytes == 0 && c.pendingReads()+len(c.waiting.proposals) == 0 && !c.needsRounds()
}

// needsRounds reports whether this member waits for something that goes with heartbeats.
func (c *Core) needsRounds() bool {
	conf := c.configuration()
	return c.lacksState() || conf.Life != 0 && c.metadata.Waits(c.now, conf) || c.schemaNews() != ""
}

// busyLeading reports whether this leader does something that needs frequent rounds.
func (c *Core) busyLeading() bool {
	l := c.leading
	return l.change != nil || l.transfer.until != 0 || len(l.leavers) > 0 || c.workWantsLease ||
		c.blocked()
}

// groupNeedsRounds reports whether this leader is about to change the configuration or its
// metadata.
func (c *Core) groupNeedsRounds() bool {
	conf := c.configuration()
	return conf.Joint() || !c.votes() ||
		conf.Life != 0 && (c.versionRises() || conf.Verification.Pending != 0 || c.verificationDue())
}

// quiet reports whether this leader has nothing to do.
func (c *Core) quiet() bool { return c.idle() && !c.busyLeading() && !c.groupNeedsRounds() }

// offerSleep is called when a regular round has begun. It offers sleep once the next write is
// overdue. That is soon after a lone one, because waking costs nothing.
func (c *Core) offerSleep() {
	if c.o.Links == nil {
		return
	}
	if l := c.leading; c.now-l.sleep.usedAt >= c.restInterval()/2 && c.allRelyOnHosts() {
		l.sleep.offered = cmp.Or(l.sleep.offered, l.round)
	}
	c.noteRound()
}

// relaxed reports whether this leader may send its rounds of heartbeats less often than usual.
func (c *Core) relaxed() bool {
	return c.o.Links != nil && c.box.OwnTermCommitted() && !c.busyLeading() && c.allRelyOnHosts()
}

// relaxedInterval returns the time between rare rounds. A lease must survive the loss of one.
func (c *Core) relaxedInterval() time.Duration {
	if c.o.LeaseReads {
		return max(c.times.relaxed/2, c.o.HeartbeatInterval)
	}
	return min(c.times.relaxed+c.hosted.lag, c.o.ElectionTimeout)
}

// needsHeartbeats reports whether a follower lags, is being probed, or has a suspended vote. The
// leader repeats lost entries and probes only when a heartbeat is answered.
func (c *Core) needsHeartbeats(p *follower) bool {
	last := c.tail.Last().Index
	return p.Match < last || p.Applied < last || p.State != replicator.Replicate ||
		c.voteStatus(p.ID).suspended()
}

// maySleep reports whether the followers let a quiet leader sleep.
func (c *Core) maySleep() bool {
	offered := c.leading.sleep.offered
	objects := func(p *follower) bool {
		b := &p.support
		return !b.absent && (!b.live || b.agreed < offered || b.askedAt != 0 || c.needsHeartbeats(p))
	}
	return offered != 0 && !slices.ContainsFunc(c.leading.peers, objects) && c.liveQuorum() &&
		c.now < c.yieldAt()
}

// yieldAt returns from when on this leader wants to hand over to a better one.
func (c *Core) yieldAt() time.Duration {
	if p := c.peer(c.successor()); p != nil && c.leadsBetter(p) {
		return c.yielding.notUntil
	}
	return never
}

// paceRounds puts this leader to sleep, lets it rest or wakes it, and plans its next round.
func (c *Core) paceRounds() {
	l := c.leading
	s := &l.sleep
	if !c.quiet() {
		s.usedAt, s.offered = c.now, 0
	}
	slept, rested := s.asleep, l.rest.active
	l.rest.active = false
	if s.asleep = c.maySleep(); s.asleep {
		s.until = min(c.probeAbsent(), c.yieldAt(), c.verificationAt(), c.clockReviewAt())
		l.heartbeatAt, l.checkAt = never, never
		return
	}
	if slept {
		c.planRest()
		if s.offered != 0 { // it is not in use, so a follower is the reason
			l.heartbeatAt = c.now + c.o.HeartbeatInterval
		}
	}
	if l.rest.active = c.now < min(l.heartbeatAt, l.rest.until) && c.mayRest(); l.rest.active {
		l.heartbeatAt = l.rest.until
	} else {
		l.heartbeatAt = min(l.heartbeatAt, c.now+c.roundInterval())
	}
	if slept || rested || l.rest.active {
		s.sleptAt = c.now
	}
	l.checkAt = l.heartbeatAt
}

// verificationAt returns when the schedule of comparisons wakes this leader. After that it sleeps
// only while it waits for its Host's permission, which wakes it.
func (c *Core) verificationAt() time.Duration {
	if at := c.scheduledComparison(); at > c.now && c.configuration().Life != 0 {
		return at
	}
	return never
}

// clockReviewAt returns when a sleeping leader compares a clock that seems wrong with the Host
// heartbeats. A reply that was merely slow looks like a wrong clock, and no other reply follows it.
func (c *Core) clockReviewAt() time.Duration {
	byReply := func(p *follower) bool {
		return p.support.live && c.o.Links.To(p.ID).HeardAt <= p.support.repliedAt
	}
	if slices.ContainsFunc(c.leading.peers, byReply) && c.SeesWrongClock() {
		return c.now + c.o.ElectionTimeout
	}
	return never
}

// probeAbsent sends a heartbeat to absent followers now and then, and returns when the next is due.
// Most speak up when they are back, or are announced, but not one that is no longer in a Host and
// has lost its data.
func (c *Core) probeAbsent() time.Duration {
	next := never
	for _, p := range c.leading.peers {
		if p.support.absent {
			if c.now >= c.probeAt(p) {
				c.beginRound()
				c.sendHeartbeat(p)
			}
			next = min(next, c.probeAt(p))
			if at := p.LastReply + SilentAfter*c.o.ElectionTimeout + 1; at > c.now {
				next = min(next, at) // the status changes
			}
		}
	}
	return next
}

// probeAt doubles the pause with each probe, and begins anew when the follower's process is back.
func (c *Core) probeAt(p *follower) time.Duration {
	b := &p.support
	switch link := c.o.Links.To(p.ID); {
	case link.Down():
		return max(b.probedAt, link.Since) + c.times.probe
	case b.probedAt < max(link.Since, link.JoinedAt):
		return max(link.Since, link.JoinedAt)
	default:
		silence := b.probedAt - max(b.askedAt, link.Since)
		return b.probedAt + min(max(silence, c.o.ElectionTimeout), c.times.probe)
	}
}

// Rest. A group in a Host should cost by the write, not by the second. Once every entry is
// acknowledged, a round repairs nothing: it only asks how far the followers have applied, and
// offers sleep. So the leader rests, which means that it puts that round off until several writes
// share its cost.
//
// Followers are not told, and need not be. They rely on the Host heartbeats, and the longest rest
// ends before a follower of any release would ask for a heartbeat.

// writesPerRound is how many writes a resting leader expects between two rounds. A group with more
// than about eight writes in an election timeout never rests longer than times.relaxed.
const writesPerRound = 4

// rest is what a leader in a Host keeps to decide how long it may put off its next round.
type rest struct {
	pause  time.Duration // between the last two commits
	pauses peak          // the recent peak of those pauses that were worth waiting for
	until  time.Duration // when the next round is due if nothing else needs one
	active bool          // the leader rests: nothing needed a round at the end of the last turn

	// The commit index at the last regular round, and at the one before. A member that keeps up has
	// applied the older one.
	told, owed raft.Index
}

// notePause is called when the commit index rises, with the time since it last did.
func (c *Core) notePause(pause time.Duration) {
	if c.o.Links == nil {
		return
	}
	r := &c.leading.rest
	r.pause, r.pauses.halfLife = pause, 2*c.times.rest
	if pause < c.times.rest {
		r.pauses.note(c.now, pause)
	}
}

// restInterval returns the time between the rounds of a resting leader. It is shortest for a group
// that is very busy, and after a lone write: nothing is gained by waiting for the next one.
func (c *Core) restInterval() time.Duration {
	return max(min(writesPerRound*c.leading.rest.pauses.at(c.now), c.times.rest), c.times.relaxed)
}

// planRest is called with each regular round, and when this leader wakes. The rests of all groups
// end at the same few moments, so that their heartbeats share packets and threads wake up less.
func (c *Core) planRest() {
	end := c.now + c.restInterval() + min(c.hosted.lag, c.o.ElectionTimeout)
	c.leading.rest.until = end.Truncate(c.o.HeartbeatInterval)
}

// noteRound is called when a regular round has begun.
func (c *Core) noteRound() {
	r := &c.leading.rest
	r.owed, r.told = r.told, c.box.Commit()
	c.planRest()
}

// mayRest reports whether nothing waits for the next round.
func (c *Core) mayRest() bool {
	l, last := c.leading, c.tail.Last().Index
	needsRound := func(p *follower) bool {
		b := &p.support
		if b.absent {
			return !c.o.Links.To(p.ID).Down() // it may be back
		}
		return !b.live || !b.settled || b.askedAt != 0 || p.Match < last || p.Applied < l.rest.owed ||
			p.State != replicator.Replicate || p.DiskFull || c.voteStatus(p.ID).suspended()
	}
	return !c.o.LeaseReads && l.sleep.offered == 0 && c.box.Commit() == last &&
		c.applied >= l.rest.owed && c.pendingReads() == 0 && !slices.ContainsFunc(l.peers, needsRound) &&
		c.relaxed() && !c.needsRounds() && !c.groupNeedsRounds() && c.liveQuorum()
}

// restedSince reports whether this leader has left out rounds since a follower's last reply. The
// follower kept up then, and the applied index in that reply says nothing about the present.
func (c *Core) restedSince(p *follower) bool {
	return c.o.Links != nil && c.leading.sleep.sleptAt >= p.support.repliedAt
}

// Overload. When thousands of groups start or wake at once, messages wait in queues for longer than
// any timeout of the protocol. Whatever is repeated then makes the queues longer still. So in a
// Host, waits grow with the lag that the Host heartbeats report.

// lagMargin is how many queues an answer may wait in: a shard and a disk on either side.
const lagMargin = 4

// slack returns how much longer than usual an answer may take now.
func (c *Core) slack() time.Duration { return lagMargin * c.hosted.lag }

// timerSlack is slack for a timer. It is bounded, because the timer may outlast the lag.
func (c *Core) timerSlack() time.Duration {
	return lagMargin * min(c.hosted.lag, c.o.ElectionTimeout)
}

// sparesHeartbeat reports whether a regular round leaves out a follower: nothing waits for the
// round, and the follower's process is down, or it sleeps already, or the last heartbeat is
// probably still in a queue.
func (c *Core) sparesHeartbeat(p *follower) bool {
	if c.o.Links == nil || c.pendingReads() > 0 || c.busyLeading() {
		return false
	}
	b, link := &p.support, c.o.Links.To(p.ID)
	if b.absent && link.Down() {
		return c.now-b.probedAt < c.o.ElectionTimeout+c.slack() && b.askedAt != 0
	}
	if offered := c.leading.sleep.offered; offered != 0 && b.agreed >= offered && b.askedAt == 0 {
		return b.live && !c.needsHeartbeats(p) && c.liveQuorum()
	}
	return b.askedAt != 0 && link.Up && !b.needsHeartbeats && c.now-b.probedAt < c.slack()
}
