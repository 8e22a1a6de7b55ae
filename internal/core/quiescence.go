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
// A leader and a follower in two Hosts agree to rely on those Host heartbeats for a term. That agreement is called
// liveness support, or support for short. While it holds and the other process is live, three decisions of the paper
// change: the follower runs no election timer, the leader counts the follower for check-quorum, and the leader sends
// heartbeats only for the data that they carry. Heartbeats are then rare while the group is in use, and stop when it
// is idle (the group sleeps). Without support a member behaves like any other.
//
// A Host heartbeat only ever says "that process is still there". It never raises a round, a match
// index or a lease, so no read or commit depends on it.

// Never is the deadline of a member that needs no Tick.
const Never = never

// hosted is the state that a member of a Host keeps in every role. It stays zero outside a Host.
type hosted struct {
	// lag is the recent queueing delay in this process or in a voter's, whichever is longer.
	lag time.Duration
	// stalled is set if the event loops or the disk of this process make no progress.
	stalled bool
	// cutOff is set if there is no leader, and too many voters' processes are down to elect one.
	cutOff bool
	// begun is set once ReadLinks has been called.
	begun bool
}

// ReadLinks updates the core's view of which peer processes are live. Call it before the other inputs in each iteration
// of the member's event loop.
func (c *Core) ReadLinks(now time.Duration) {
	links := c.o.Links
	if links == nil {
		return
	}
	c.advance(now)
	h, self := &c.hosted, links.Self()
	h.lag, h.stalled = self.Lag, self.Stalled
	if h.stalled {
		h.lag = 0 // longer timeouts would not help a stalled process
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

// updateLiveness updates this member's view of which peers are alive, from the heartbeats between Hosts. recheck is
// true if a peer's Host may no longer list this group. The member must then check on its peers with a Raft heartbeat.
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

// updateCutOff records whether so many voters' processes are down that no leader can be elected. A member that is cut
// off in this way requests votes only rarely, because requests from all groups of a Host would be costly. Once it can
// reach a quorum again, updateCutOff schedules an election.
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
		// Tell the liveness table again which peers this member depends on, because updateLiveness may have changed
		// that.
		c.o.Links.SetWatches(c.appendWatches(stack[:0]))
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

// linksDeadline returns when a member of a Host must next be woken, even if its group is idle and its other timers are
// stopped.
func (c *Core) linksDeadline() time.Duration {
	if c.o.Links == nil {
		return never
	}
	at := c.heartbeatRequestDeadline()
	if c.leading != nil && c.leading.sleep.asleep {
		at = c.leading.sleep.until
	}
	// The member's status warns of recent messages from a different group with the same name. Wake up when such a
	// warning expires, to remove it.
	for _, m := range c.mismatches {
		if end := m.heardAt + c.times.mismatch; end > c.now {
			at = min(at, end)
		}
	}
	return at
}

// keepRevision keeps the record of a peer's protocol revision from expiring while the group is idle. The caller knows
// from the Host heartbeats that the peer has not restarted, so it still runs the same release.
func (c *Core) keepRevision(id raft.PeerID) {
	for i := range c.revisions {
		if s := &c.revisions[i]; s.id == id {
			s.heardAt = c.now
		}
	}
}

// The code below lets a follower rely on the heartbeats between Hosts instead of its leader's own.

// leaderSupport is the state of a follower that monitors its leader through the heartbeats between their Hosts
// (processes), instead of through Raft heartbeats.
type leaderSupport struct {
	// run is the random ID that the leader's Host drew at its start. It is 0 unless this follower relies on that Host's
	// heartbeats.
	run uint32
	// round is the newest heartbeat round received.
	round uint64
	// recheck is set if the leader's Host may no longer list this group, so that its heartbeats don't prove that the
	// leader is running. The next Raft heartbeat from the leader clears the flag.
	recheck bool

	// agreed is set if this follower's last heartbeat reply allowed the idle leader to stop sending heartbeats.
	agreed bool
	// last is the log's last index when the newest heartbeat arrived.
	last raft.Index
	// requestAt is the earliest time at which this follower may ask its leader for a heartbeat; see
	// heartbeatRequestDeadline.
	requestAt time.Duration

	// watching is set once brokenAt and resetAt are initialized. Those fields hold when the leader's connection last
	// broke or was reset, so that each such event is handled only once.
	watching          bool
	brokenAt, resetAt time.Duration
}

// answerSupport handles the leader's proposal, in h, to rely on the heartbeats between their Hosts instead of the
// group's own. It returns the answer to include in the heartbeat reply.
func (c *Core) answerSupport(h *message.Heartbeat) message.Support {
	if c.o.Links == nil {
		return message.Support{}
	}
	b := &c.support
	_, reaches := c.Address(c.leader) // without the address, this member could neither reply nor request a heartbeat
	if h.Support.Run != 0 && h.Round >= b.round && reaches {
		b.run, b.round, b.recheck = h.Support.Run, h.Round, false
		c.updateLeaderLiveness(false)
		b.last, b.requestAt = c.tail.Last().Index, c.now
		// An idle leader may stop its heartbeats only if it knows that this follower has the whole log. So check the
		// acknowledgement that the heartbeat echoes. It must have the current incarnation (data directory ID), or it
		// may date from before a disk replacement.
		known := h.Acked.Incarnation == c.incarnation() && h.Acked.Last.Index == b.last
		if b.agreed = h.Support.Sleep && known && c.detector.hostLive && c.idle(); !b.agreed {
			// This follower has not allowed the leader to stop its heartbeats, so more should arrive unasked. Wait
			// longer before requesting a heartbeat.
			b.requestAt += c.o.ElectionTimeout
		}
	}
	if b.run == 0 {
		return message.Support{}
	}
	return message.Support{Run: c.o.Links.Self().Run, Sleep: b.agreed, LeaderLive: c.detector.hostLive}
}

// updateLeaderLiveness suspends the failure detector while this member can rely on the heartbeats of the leader's
// Host, and resumes it afterwards.
func (c *Core) updateLeaderLiveness(recheck bool) {
	b, d, link := &c.support, &c.detector, c.o.Links.To(c.leader)
	c.hosted.cutOff = false
	if recheck && !b.recheck && b.run != 0 {
		b.recheck, b.requestAt = true, c.now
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
		// Suspect the leader only if its Host is down or has restarted. The other way to get here is a mismatch between
		// the two Hosts' lists of groups, and that usually concerns some other group.
		if !link.Live(b.run) {
			c.StreamBroken(c.now, c.leader)
		}
	}
}

// flushSupport tells the failure detector if the connection from the leader has broken or was reset. It must run after
// the messages from that connection have been handled. It also asks the leader for a heartbeat if this follower needs
// one.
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
		b.agreed, b.requestAt = false, c.now
	}
	if c.now >= c.heartbeatRequestDeadline() {
		b.requestAt = c.now + c.times.repeat + c.timerSlack()
		c.send(c.leader, &message.Hello{})
	}
}

// heartbeatRequestDeadline returns when this follower should ask its leader for a heartbeat. An idle leader stops
// sending heartbeats once all followers consent. A follower may have withdrawn its consent without the leader noticing,
// so it must ask if it needs heartbeats and none arrive.
func (c *Core) heartbeatRequestDeadline() time.Duration {
	switch b := &c.support; {
	case b.run == 0:
	case b.recheck || c.needsRounds():
		return b.requestAt
	case !b.agreed:
		return b.requestAt + c.times.missedHeartbeat + c.timerSlack()
	}
	return never
}

// leaderGone reports whether the leader's Host seems to be down. The follower then keeps its commands for the next
// leader, because the outcome of a command that is forwarded to a dead leader would be unknown.
func (c *Core) leaderGone() bool { return c.support.run != 0 && c.detector.state == suspected }

// requestHeartbeats asks all voters for a heartbeat, if this member knows no leader and can't campaign. The group may
// have an idle leader that has stopped its heartbeats. The request is sent as an AskMembers message, because every
// release understands that type.
func (c *Core) requestHeartbeats() {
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

// leftOut reports whether a voter has answered requestHeartbeats with a newer configuration that lacks this member.
// This member has then probably been removed without learning of it, so it requests votes and heartbeats only rarely.
func (c *Core) leftOut() bool {
	newest, _ := c.newestKnown()
	if c.o.Links == nil || newest == c.configuration() {
		return false
	}
	_, member := newest.Peer(c.o.ID)
	return !member && !c.electable()
}

// The code below lets a leader rely on the heartbeats between Hosts instead of its followers' replies.

// followerSupport is the state with which a leader monitors one follower through the heartbeats between their Hosts
// (processes), instead of through Raft heartbeats.
type followerSupport struct {
	// run is the random ID that the follower's Host drew at its start. It is 0 unless the leader relies on that Host's
	// heartbeats.
	run uint32

	// repliedAt is when the follower last answered a heartbeat.
	repliedAt time.Duration
	// standalone is set if the follower does not run in a Host.
	standalone bool
	// needsHeartbeats is set if the follower still needs regular Raft heartbeats, because it does not monitor this
	// leader through the heartbeats between their Hosts.
	needsHeartbeats bool

	// unoffered is the last heartbeat round that was sent to this follower in the oldest format. Replies up to that
	// round don't show whether the follower runs in a Host.
	unoffered uint64
	// askedAt is when the oldest unanswered heartbeat was sent, or 0.
	askedAt time.Duration
	// agreed is the heartbeat round in which the follower allowed the idle leader to stop sending heartbeats, or 0.
	agreed uint64
	// voidUpTo is a heartbeat round. The follower's consent to stop the heartbeats counts only if it comes in the reply
	// to a later round.
	voidUpTo uint64
	// settled is false while the leader needs a fresh heartbeat reply from the follower. voidAgreement clears it, and
	// the reply to a later heartbeat sets it.
	settled bool

	// live is set if the follower's Host is up, and has not restarted since the follower's last reply.
	live bool
	// absent is set if the follower is down or does not answer. An idle leader may then stop its heartbeats without
	// this follower's consent.
	absent bool
	// probedAt is when the follower was last sent a heartbeat.
	probedAt time.Duration
	// deliveringAt is when the transport last reported progress in sending a large message to the follower. It keeps
	// the same report from being handled twice.
	deliveringAt time.Duration
}

// voidAgreement discards the follower's consent to stop the heartbeats of the idle group. The follower can consent
// again in its reply to a heartbeat round after the given one.
func (b *followerSupport) voidAgreement(round uint64) {
	b.agreed, b.voidUpTo, b.settled = 0, round, false
}

// offerSupport returns the part of a heartbeat that asks the follower to rely on the heartbeats between their Hosts. If
// the group is idle, it also proposes to stop the group's own heartbeats entirely.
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

// noteSupport records two things from a follower's heartbeat reply: whether the follower monitors the leader through
// the heartbeats between their Hosts, and whether it allows the idle leader to stop the Raft heartbeats.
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

// updateFollowerLiveness records, from the Host heartbeats, whether a follower's process is live or down. While the
// process is live, those heartbeats count as the follower's replies for check-quorum.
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
	// hostAnswers is true if heartbeats from the follower's Host may count as replies from the follower itself. They
	// don't while a Raft heartbeat is unanswered. Nor do they if the follower has lost its log, because the leader
	// needs the data directory ID in a real reply to restore its vote.
	hostAnswers := b.askedAt == 0 && !c.voteStatus(p.ID).suspended()
	if b.live && hostAnswers && link.Run == b.run {
		p.LastReply = max(p.LastReply, min(link.HeardAt, c.now))
	}
	// changed is true if the follower's Host went up, went down or restarted after the follower's last reply. An
	// earlier event is ignored, because the reply proves that the follower was running afterwards.
	changed := link.Since >= b.repliedAt
	silent := b.askedAt != 0 && c.now-b.askedAt >= SilentAfter*c.o.ElectionTimeout+c.slack()
	if silent || changed && b.run != 0 && link.Run != 0 && link.Run != b.run {
		b.run, b.absent = 0, !b.standalone
	}
	b.live = link.Live(b.run)
	b.absent = !b.live && (b.absent || link.Stalled || link.Down() && changed && !b.standalone)
	if b.absent || !link.Up && link.BrokenAt > p.LastReply {
		// Discard the progress measurements of the unreachable follower, because they are stale.
		p.seen = nil
		b.voidAgreement(c.leading.round)
	}
	if !b.live {
		return
	}
	c.keepRevision(p.ID)
	c.observeLink(p) // record the Hosts' pings now, because this code may not run again before the group sleeps
	if hostAnswers {
		p.LastReply = c.now
	}
	// A sleeping leader gets no heartbeat replies, so take the follower's disk state and clock from its Host's
	// heartbeat.
	if c.leading.sleep.asleep && link.HeardAt > b.repliedAt {
		p.DiskFull = link.DiskFull
		c.keepHostReading(p.ID, link)
	}
	// Both the follower's replies and its Host's heartbeats say whether its disk is full. If they disagree, the last
	// reply may be outdated, so keep sending Raft heartbeats to get a new one, even if the group is idle.
	if p.DiskFull != link.DiskFull {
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

// hostedQuorumAt returns when this leader last had contact with a quorum, counting the heartbeats between Hosts as
// contact. replied is when a quorum last sent real replies.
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

// allRelyOnHosts reports whether every running follower monitors this leader through the heartbeats between their
// Hosts, so that none needs frequent Raft heartbeats.
func (c *Core) allRelyOnHosts() bool {
	return !slices.ContainsFunc(c.leading.peers, func(p *follower) bool {
		b := &p.support
		return !b.absent && (b.needsHeartbeats || b.probedAt == 0 || !c.o.Links.To(p.ID).Up ||
			p.State == replicator.Snapshot)
	})
}

// answerHeartbeatRequest schedules a heartbeat for a follower that has asked for one, if the leader believed that
// follower to be down.
func (c *Core) answerHeartbeatRequest(from raft.PeerID) {
	if p := c.peer(from); p != nil && c.o.Links != nil && p.support.absent {
		c.planHeartbeat(from)
	}
}

// onHeartbeatRequest handles a follower's request for a heartbeat. The request cancels the follower's earlier consent
// to stop the heartbeats of the idle group.
func (c *Core) onHeartbeatRequest(from raft.PeerID) {
	if p := c.peer(from); p != nil && c.o.Links != nil {
		p.support.voidAgreement(c.leading.round)
	}
}

// planHeartbeat schedules an immediate heartbeat for a follower that has lost contact with this leader, or was found at
// a new address. Only a leader in a Host needs that, because its regular heartbeats may be rare or stopped.
func (c *Core) planHeartbeat(id raft.PeerID) {
	if c.o.Links != nil && c.leading != nil {
		c.onHello(id)
	}
}

// An idle group in a Host sleeps: it runs no timers and sends no messages. A leader that has had no work for a while
// proposes that in its heartbeats. It goes to sleep once every follower has agreed or is down, provided that a quorum
// is live.
//
// Nothing has to wake the leader explicitly, because paceRounds decides again after every batch of inputs whether it
// may sleep. Followers need not be told that it is awake, because their failure detectors use the heartbeats between
// Hosts.

// sleep is the quiescence state of a leader in a Host.
type sleep struct {
	// usedAt is when the leader last had work.
	usedAt time.Duration
	// offered is the heartbeat round in which the idle leader first proposed to stop the heartbeats. It is reset to 0
	// when the leader has work.
	offered uint64
	asleep  bool
	// until is when the sleeping leader must next be woken.
	until time.Duration
	// sleptAt is the last time at which the leader's heartbeats were stopped or postponed for lack of work.
	sleptAt time.Duration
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

// needsRounds reports whether this member needs the leader's heartbeats to continue. It does if it must request a
// snapshot or report metadata, because it sends both in response to a heartbeat.
func (c *Core) needsRounds() bool {
	conf := c.configuration()
	return c.lacksState() || conf.Life != 0 && c.metadata.Waits(c.now, conf) || c.schemaNews() != ""
}

// busyLeading reports whether this leader needs heartbeats at the full rate, for example during a membership change or
// a leadership transfer.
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

// offerSleep decides whether the heartbeat round that is beginning asks the followers to sleep. It does if the group
// has been idle for longer than the usual pause between its recent writes. After an isolated write the offer comes
// soon, because waking up is cheap.
func (c *Core) offerSleep() {
	if c.o.Links == nil {
		return
	}
	if l := c.leading; c.now-l.sleep.usedAt >= c.deferredInterval()/2 && c.allRelyOnHosts() {
		l.sleep.offered = cmp.Or(l.sleep.offered, l.round)
	}
	c.noteRound()
}

// relaxed reports whether this leader may send its rounds of heartbeats less often than usual.
func (c *Core) relaxed() bool {
	return c.o.Links != nil && c.box.OwnTermCommitted() && !c.busyLeading() && c.allRelyOnHosts()
}

// relaxedInterval returns the longer heartbeat interval that a leader uses while the heartbeats between Hosts take care
// of failure detection. With lease reads the interval is about half as long, so that the lease survives one lost
// heartbeat.
func (c *Core) relaxedInterval() time.Duration {
	if c.o.LeaseReads {
		return max(c.times.relaxed/2, c.o.HeartbeatInterval)
	}
	return min(c.times.relaxed+c.hosted.lag, c.o.ElectionTimeout)
}

// needsHeartbeats reports whether the leader must keep sending heartbeats to a follower: the follower lags, is not in
// the Replicate state, or has yet to regain its vote after losing its log. Only a heartbeat reply makes the leader
// resend a lost AppendEntries.
func (c *Core) needsHeartbeats(p *follower) bool {
	last := c.tail.Last().Index
	return p.Match < last || p.Applied < last || p.State != replicator.Replicate ||
		c.voteStatus(p.ID).suspended()
}

// maySleep reports whether an idle leader may stop its heartbeats. Every running follower must be up to date and have
// consented, and a quorum must be live.
func (c *Core) maySleep() bool {
	offered := c.leading.sleep.offered
	objects := func(p *follower) bool {
		b := &p.support
		return !b.absent && (!b.live || b.agreed < offered || b.askedAt != 0 || c.needsHeartbeats(p))
	}
	return offered != 0 && !slices.ContainsFunc(c.leading.peers, objects) && c.liveQuorum() &&
		c.now < c.autoTransferAt()
}

// autoTransferAt returns when this leader wants to transfer leadership to a better voter, or never.
func (c *Core) autoTransferAt() time.Duration {
	if p := c.peer(c.successor()); p != nil && c.leadsBetter(p) {
		return c.autoTransfer.notUntil
	}
	return never
}

// paceRounds schedules the leader's next heartbeat round. Heartbeats stop if the group is idle, are postponed if
// nothing waits for them, and otherwise follow the regular interval.
func (c *Core) paceRounds() {
	l := c.leading
	s := &l.sleep
	if !c.quiet() {
		s.usedAt, s.offered = c.now, 0
	}
	slept, deferred := s.asleep, l.deferral.active
	l.deferral.active = false
	if s.asleep = c.maySleep(); s.asleep {
		s.until = min(c.probeAbsent(), c.autoTransferAt(), c.verificationAt(), c.clockReviewAt())
		l.heartbeatAt, l.checkAt = never, never
		return
	}
	if slept {
		c.planDeferredRound()
		// The group is still idle, so the leader has left quiescence because a follower needs something. Send
		// heartbeats soon.
		if s.offered != 0 {
			l.heartbeatAt = c.now + c.o.HeartbeatInterval
		}
	}
	if l.deferral.active = c.now < min(l.heartbeatAt, l.deferral.until) && c.mayDeferRound(); l.deferral.active {
		l.heartbeatAt = l.deferral.until
	} else {
		l.heartbeatAt = min(l.heartbeatAt, c.now+c.roundInterval())
	}
	if slept || deferred || l.deferral.active {
		s.sleptAt = c.now
	}
	l.checkAt = l.heartbeatAt
}

// verificationAt returns when an idle leader must wake to start the periodic comparison of the members' state machines.
// It sets no timer for an overdue comparison. That one was postponed by the Host, which will wake the leader itself.
func (c *Core) verificationAt() time.Duration {
	if at := c.scheduledComparison(); at > c.now && c.configuration().Life != 0 {
		return at
	}
	return never
}

// clockReviewAt returns when an idle leader must wake to measure a follower's wall clock again. A delayed heartbeat
// reply can make that clock look wrong, and an idle leader gets no further replies that would correct the error. On
// waking, it reads the clock from a heartbeat of the follower's Host.
func (c *Core) clockReviewAt() time.Duration {
	byReply := func(p *follower) bool {
		return p.support.live && c.o.Links.To(p.ID).HeardAt <= p.support.repliedAt
	}
	if slices.ContainsFunc(c.leading.peers, byReply) && c.SeesWrongClock() {
		return c.now + c.o.ElectionTimeout
	}
	return never
}

// probeAbsent occasionally sends a heartbeat to followers that are down, and returns when the next one is due. Normally
// a returning follower contacts the leader, or its Host announces it. But a follower that returns without its data, and
// outside a Host, can be found only by these heartbeats.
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
				// Also wake up when the follower has not replied for SilentAfter election timeouts, so that the
				// leader's status can report that.
				next = min(next, at)
			}
		}
	}
	return next
}

// probeAt returns when to probe a follower that is down. The interval doubles with each probe, and resets when the
// follower's process returns.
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

// The code below postpones heartbeats in a group with few writes, so that a Host's cost per group depends on the number
// of writes. Once every entry is acknowledged, heartbeats are not urgent. They only collect the followers' applied
// indexes, and propose quiescence. So the leader sends one round for every few writes.
//
// Followers need not be told, because they detect failures through the heartbeats between Hosts. The delay is always
// shorter than the time after which a follower, even of an older release, would ask for a heartbeat.

// writesPerRound sets the heartbeat rate of a lightly loaded group in a Host: one round for about this many writes.
// However high the write rate, the rounds stay about times.relaxed apart.
const writesPerRound = 4

// deferral is the state from which a leader in a Host decides how long to defer its next heartbeat round.
type deferral struct {
	// pause is the time between the last two commits.
	pause time.Duration
	// pauses tracks the longest recent pause between two commits. It ignores pauses of times.maxDeferral or more.
	pauses peak
	// until is the latest time to which the next heartbeat round may be deferred.
	until time.Duration
	// active is set while the leader defers its next heartbeat round.
	active bool

	// told and owed are the commit indexes at the last and the second-to-last regular heartbeat round. A member counts
	// as lagging if its applied index is below owed.
	told, owed raft.Index
}

// notePause records the time between the last two commits, from which a leader in a Host estimates the write rate.
func (c *Core) notePause(pause time.Duration) {
	if c.o.Links == nil {
		return
	}
	r := &c.leading.deferral
	r.pause, r.pauses.halfLife = pause, 2*c.times.maxDeferral
	if pause < c.times.maxDeferral {
		r.pauses.note(c.now, pause)
	}
}

// deferredInterval returns the heartbeat interval of a lightly loaded group. It is writesPerRound times the recent gap
// between writes, within fixed limits. After an isolated write it is the minimum, because there is no further write to
// wait for.
func (c *Core) deferredInterval() time.Duration {
	return max(min(writesPerRound*c.leading.deferral.pauses.at(c.now), c.times.maxDeferral), c.times.relaxed)
}

// planDeferredRound sets how long a lightly loaded leader may postpone its next heartbeat round. The deadline is
// aligned to a multiple of the heartbeat interval, so that the heartbeats of many groups share packets and thread
// wake-ups.
func (c *Core) planDeferredRound() {
	end := c.now + c.deferredInterval() + min(c.hosted.lag, c.o.ElectionTimeout)
	c.leading.deferral.until = end.Truncate(c.o.HeartbeatInterval)
}

// noteRound is called at the start of a regular heartbeat round. It saves the commit index, by which lagging members
// are detected later, and sets the deadline for the next round.
func (c *Core) noteRound() {
	r := &c.leading.deferral
	r.owed, r.told = r.told, c.box.Commit()
	c.planDeferredRound()
}

// mayDeferRound reports whether nothing waits for the next heartbeat round.
func (c *Core) mayDeferRound() bool {
	l, last := c.leading, c.tail.Last().Index
	needsRound := func(p *follower) bool {
		b := &p.support
		if b.absent {
			// A follower that was unreachable may be back, so it needs a heartbeat unless its Host is known to be down.
			return !c.o.Links.To(p.ID).Down()
		}
		return !b.live || !b.settled || b.askedAt != 0 || p.Match < last || p.Applied < l.deferral.owed ||
			p.State != replicator.Replicate || p.DiskFull || c.voteStatus(p.ID).suspended()
	}
	return !c.o.LeaseReads && l.sleep.offered == 0 && c.box.Commit() == last &&
		c.applied >= l.deferral.owed && c.pendingReads() == 0 && !slices.ContainsFunc(l.peers, needsRound) &&
		c.relaxed() && !c.needsRounds() && !c.groupNeedsRounds() && c.liveQuorum()
}

// skippedRoundsSince reports whether this leader has stopped or postponed its heartbeats since a follower's last reply.
// The applied index in that reply is then outdated, and must not be taken for lag. Heartbeats are skipped only while
// the followers keep up.
func (c *Core) skippedRoundsSince(p *follower) bool {
	return c.o.Links != nil && c.leading.sleep.sleptAt >= p.support.repliedAt
}

// When thousands of groups start or wake at once, messages wait in queues for longer than any timeout of the protocol,
// and retries would make the queues longer still. So in a Host, timeouts grow with the queueing delay that the Hosts
// report in their heartbeats.

// lagMargin is the factor by which the measured queueing delay extends a timeout. A request and its reply may wait in
// four queues: the event loop and the disk of each of the two processes.
const lagMargin = 4

// slack returns how much longer than usual a reply may take under the current load.
func (c *Core) slack() time.Duration { return lagMargin * c.hosted.lag }

// timerSlack returns how much to extend a timer under the current load. Unlike [Core.slack], it has an upper limit,
// because the overload may end long before the timer fires.
func (c *Core) timerSlack() time.Duration {
	return lagMargin * min(c.hosted.lag, c.o.ElectionTimeout)
}

// sparesHeartbeat reports whether a regular heartbeat round can skip a follower. It can if the follower is down, has
// already consented to stop the heartbeats, or probably still has the previous heartbeat in a queue. No follower is
// skipped while a read or another operation needs the replies.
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
