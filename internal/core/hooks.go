package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/core/clock"
	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/internal/core/observe"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file is where the extensions attach to Figure 2: their state, and the hooks that run at the
// start, around each message, with each heartbeat, and at the end of each turn. The order of the
// calls within a hook matters.
//
// The decisions of elections and of the log have no hooks. There an extension changes a condition
// on which safety depends, such as whose vote counts, so the call is part of the decision itself.

// extensions holds the extensions' state that outlasts a change of role. Their per-role state is in roleState,
// leadership and follower.
type extensions struct {
	times times // See options.go.

	// This state decides when to campaign; see fast_failover.go and election_timer.go.
	detector   detector
	leaderless leaderless

	// This state decides who should lead; see priorities.go and blocked_leader.go.
	applyTarget  applyTarget
	autoTransfer autoTransfer
	blockage     blockage

	// promise is this member's lease promise to a leader; see lease_reads.go.
	promise leasePromise
	// leaseSeq is the number of the write that makes the lease promise durable.
	leaseSeq uint64
	// workWantsLease is set if leader-only work needs a lease, and workRuns while such work is running.
	workWantsLease bool
	workRuns       bool
	fresh          Fresh
	// lastReadable is the Readable that the last Take returned.
	lastReadable Readable

	// wall tracks this member's wall clock, and clocks those of the other voters; see wall_clock.go.
	wall   clock.Wall
	clocks clock.Group

	// hosted is used only in a Host; see quiescence.go.
	hosted hosted

	// waiting queues the proposals that can't be accepted yet; see forwarding.go.
	waiting waitingProposals
	// lastForward is the number of the last batch forwarded to a leader.
	lastForward uint64

	// room tracks the free space in the log; see full_disk.go.
	room room
	// diskWasFull is set if the disk was full at the last Take.
	diskWasFull bool
	// unsavedFrom is the applied index when an unfinished or failed snapshot began, or 0; see [Core.Unsaved].
	unsavedFrom raft.Index

	saving bool
	// saveAgainAt is the earliest time at which a follower may cause another snapshot.
	saveAgainAt time.Duration
	// baseLost is set if no snapshot has the configuration at the base of the log; see damaged_snapshot.go.
	baseLost bool

	// mismatches lists the peers from other groups of the same name; see group_identity.go.
	mismatches   []mismatch
	coveredLives []lifeAt // see recallLives
	founding     founding

	renewedSeq uint64
	// rolledBack is set if, at any time since the start, the log lacked entries that this member had acknowledged.
	rolledBack bool

	// peerCheck and told track the inquiry about peers that are not known as voters; see unknown_peers.go.
	peerCheck peerCheck
	told      toldConfiguration
	// askedAt is when the voters were last asked for their configurations, or 0.
	askedAt time.Duration
	// acceptedUnknown is the last unknown peer that was accepted without confirmation.
	acceptedUnknown raft.PeerID
	// wasMember is set if the current or any earlier configuration contained this member.
	wasMember bool
	// wasCurrent is set once this member has caught up with a leader since it started.
	wasCurrent bool
	// outsiderTermAt is the earliest time at which a non-voter may end this leader's term again.
	outsiderTermAt time.Duration
	// refused lists the first peers whose messages were refused, and refusals counts all such messages.
	refused  []Refused
	refusals uint64

	// droppable is the last entry that a witness may discard; see witness.go and witness_relay.go. On a full voter it
	// is the highest such index that this member has announced as a leader.
	droppable raft.Index
	relay     relay

	// revisions holds the protocol revision of each peer; see compatibility.go.
	revisions []peerRevision

	// addresses holds the peer addresses that don't come from the log; see addresses.go.
	addresses addresses.Book
	// searchAt is when silent peers are next tried at other addresses.
	searchAt time.Duration

	// metadata is what this member reports about itself; see member_metadata.go.
	metadata   metadata.Own
	divergence divergenceCache
	// arrivedAt is the commit index at the time when wasCurrent became true, or 0 before then; see arriving.
	arrivedAt raft.Index

	// observer measures this member's progress for the status.
	observer observe.Self
}

// Hooks for the start and for each turn.

// startExtensions completes [New], and sets the first election timer. It fails if this member has lost state that no
// other member can restore.
func (c *Core) startExtensions(s *logmanager.Stored) error {
	o, now, tail := &c.o, c.now, c.tail
	c.extensions = extensions{
		times: newTimes(o), baseLost: o.losesConfiguration(s, c.snapshot), room: newRoom(),
		promise: rememberedPromise(now, s.HardState),
	}
	c.recallLives(s.Configurations)
	c.box.Learn(c.earlierLifeEnd()) // the entry that ends an earlier life ID is always committed
	c.wasMember = o.wasMember(s, c.snapshot)
	c.founding = c.newFounding()
	if err := c.checkKind(); err != nil {
		return err
	}
	if o.Foreign && c.lacksState() {
		return errForeignLost(c.snapshot.Last.Index, tail.First())
	}
	if c.alone() && c.lacksState() {
		return errStateLost(c.snapshot.Last.Index, tail.First(), o.Damaged)
	}
	c.applyTarget = applyTarget{next: tail.Last().Index}
	c.wall = clock.NewWall(o.ElectionTimeout, o.ClockDrift)
	c.detector = newDetector(o, &c.times)
	c.electAfter(c.firstElectionDelay())
	c.searchAt = now + c.times.search
	verifyFrom := now
	if o.Links != nil { // groups that start together must not all be verified together
		verifyFrom += c.jitter(o.VerifyInterval / 2)
	}
	self := raft.Description{ID: o.ID, Version: o.Version, Labels: o.Labels}
	c.metadata = metadata.NewOwn(self, verifyFrom)
	return nil
}

// resetAfterElection clears the state that a new leader kept while the group had no leader.
func (c *Core) resetAfterElection() {
	c.wasCurrent, c.peerCheck = true, peerCheck{}
	c.leaderless = leaderless{}
	c.adjustPatience()
	if c.o.Witness && c.revision() >= envelope.Revision4 {
		c.relay.committedAtElection = c.knownCommit()
	}
}

// afterTick runs the timers other than those for elections and heartbeats.
func (c *Core) afterTick() {
	c.observeLeadership()
	c.repeatForwards()
	c.settleHandovers()
	c.shortenLease()
}

// otherDeadline returns when the next timer is due, other than those for elections and heartbeats.
func (c *Core) otherDeadline() time.Duration {
	at := never
	if l := c.leading; l != nil {
		if l.announce.commit != 0 {
			at = min(at, l.announce.at)
		}
		if l.transfer.until != 0 {
			at = min(at, l.transfer.until)
		}
	}
	if len(c.handovers) > 0 {
		at = min(at, c.handovers[0].until)
	}
	return min(at, c.requestDeadline(), c.linksDeadline(), c.shortenLeaseAt())
}

// beforeEntriesLeave runs in each Take before a leader sends entries, so that entries appended here go out in the
// same messages.
func (c *Core) beforeEntriesLeave() {
	if c.leading != nil {
		c.releaseLeavers() // this member may have been paused
	}
	c.checkBacklog()
	c.advanceSchemas()
	c.releaseProposals()
	c.search()
	c.startReads()
	c.trackCatchUp()
	c.advanceChange()
	c.resumeCommands()
	c.dropForCaughtUpFollowers()
	c.advanceWitness()
	c.relayEntries()
	c.advanceTransfer()
}

// afterEntriesLeave runs in each Take after the entries are sent. It sends the remaining messages, and decides
// whether the group may sleep.
func (c *Core) afterEntriesLeave() {
	if c.leading != nil {
		c.announceCommit()
	}
	c.flushLinks()
	c.sendBatches()
}

// extendOutput adds the lease and the state of the disk to the output. It reports whether
// Output.Readable has changed since the last Take.
func (c *Core) extendOutput() bool {
	c.out.Readable = Readable{c.leaseEnd(), c.box.Commit(), c.fresh, c.wall.OffsetSinceJump()}
	readableChanged := c.out.Readable != c.lastReadable
	c.lastReadable = c.out.Readable
	c.wasMember = c.wasMember || c.isMember()
	full := c.room.full()
	c.out.MakeRoom, c.diskWasFull = full && !c.diskWasFull, full
	return readableChanged
}

// Hooks for messages.

// screenMessage reports whether the rules of Figure 2 should handle m. The message must come from this group, belong
// to a term, and be allowed from its sender.
func (c *Core) screenMessage(m *raft.Message) bool {
	if !c.openEnvelope(m) {
		return false
	}
	c.tellRecovery(m)
	c.detector.recordPeerContact(c.now, m.From)
	if c.receiveInAnyTerm(m) {
		return false
	}
	if _, reply := m.Body.(*message.RequestVoteReply); m.Term == 0 && !reply {
		return false // the only valid message in term 0 is a reply to a vote request
	}
	if !c.authorize(m) {
		return false
	}
	switch m.Body.(type) {
	case *message.AppendEntries, *message.InstallSnapshot:
		if c.mistakenForFull() {
			return false
		}
	case *message.Relay, *message.RelayReply:
		if c.revision() < envelope.Revision4 {
			return false // behave like an earlier release, which can't decode the message
		}
	}
	c.learnWallClock(m)
	return true
}

// openEnvelope reports whether m is addressed to this member, and comes from its group.
func (c *Core) openEnvelope(m *raft.Message) bool {
	if m.Cluster != c.o.Cluster || m.Group != c.o.Group || m.To != c.o.ID ||
		m.From == c.o.ID || m.From == "" {
		return false
	}
	if c.givenUp() {
		c.receiveGivenUp(m)
		return false
	}
	c.noteRevision(m)
	return c.checkIdentity(m)
}

// receiveInAnyTerm handles the messages about membership and addresses, which belong to no term. It reports whether m
// is such a message.
func (c *Core) receiveInAnyTerm(m *raft.Message) bool {
	switch b := m.Body.(type) {
	case *message.AskMembers:
		c.onAskMembers(m.From, b)
		c.answerHeartbeatRequest(m.From)
	case *message.Members:
		c.confirmOldMove(m.From)
		c.onMembers(m, b)
	case *message.Hello:
		if b.Recovery.Index != 0 {
			c.onRecovery(m, b.Recovery)
		} else {
			c.onHello(m.From)
		}
	case *message.Locate:
		c.onLocate(m.From, b)
	case *message.Located:
		c.onLocated(m, b)
	default:
		return false
	}
	return true
}

// beforeMessage runs before a message of the current term is handled.
func (c *Core) beforeMessage(m *raft.Message) {
	c.dropTentativeLife(m)
	if b, ok := m.Body.(*message.Heartbeat); ok {
		c.noteLeaderAddr(m.From, b.Addr)
	}
}

// afterMessage runs after a message of the current term was handled. It also handles the kinds of
// messages that only extensions send.
func (c *Core) afterMessage(m *raft.Message) {
	switch b := m.Body.(type) {
	case *message.Propose:
		if !isPing(b) {
			c.onPropose(m.From, b)
		}
	case *message.ProposeReply:
		c.onProposeReply(m.From, b)
	case *message.Report:
		c.onReport(m.From, b)
	case *message.Relay:
		c.onRelay(m, b)
	case *message.RelayReply:
		c.onRelayReply(m.From, b)
	}
	c.observeMessage(m)
}

// Hooks for heartbeats, in the order in which they run.

// extendHeartbeat adds the fields of the extensions to a heartbeat that a leader is about to send.
func (c *Core) extendHeartbeat(p *follower, heartbeat *message.Heartbeat) {
	heartbeat.Blocked, heartbeat.Lease = c.blocked(), c.leaseWanted()
	heartbeat.Fresh = message.Freshness{Clock: p.FreshClock, Index: p.FreshIndex}
	heartbeat.Pace = c.pace(p)
	heartbeat.Support = c.offerSupport(p)
	c.addWitnessFields(p, heartbeat)
	if heartbeat.Blocked {
		c.releaseLease()
	}
	term, _ := c.tail.TermAt(p.Match)
	heartbeat.Acked = message.Acked{
		Incarnation: p.Incarnation, Last: raft.LogID{Term: term, Index: p.Match},
	}
	c.waiveRenewal(p)
	heartbeat.Renew = c.voteStatus(p.ID) == mustRenew
	if !p.HasReplied || c.now-p.LastReply >= c.times.repeat {
		heartbeat.Addr, _ = c.Address(c.o.ID) // the follower may not know where to send its reply
	}
}

// onHeartbeatExtensions handles the fields that extendHeartbeat has added. It returns a reply with
// the follower's answers to them, for the caller to complete and send.
func (c *Core) onHeartbeatExtensions(b *message.Heartbeat) *message.HeartbeatReply {
	// Obey the leader's request for a new incarnation even if the log has caught up since the rollback, because the
	// rollback may also have erased this member's votes.
	if b.Renew && sameDataDir(c.incarnation(), b.Acked.Incarnation) && !c.o.Foreign {
		c.renewIncarnation()
		c.rolledBack = true
	}
	c.renewAfterMove()
	lacks := c.lostAcknowledged(b.Acked)
	c.rolledBack = c.rolledBack || lacks
	c.detector.setPace(b.Pace)
	c.noteLeaderBlocked(b.Blocked, b.Round)
	c.learnFreshness(b.Fresh)
	c.learnDroppable(b.KeepFrom)
	c.toldRoom = b.WitnessRoom
	c.askForState()
	return &message.HeartbeatReply{
		DiskFull: c.room.full(), NoRoom: c.room.refuses(),
		Leased: c.promiseLease(b), Lacks: lacks, Clock: c.clockReading(),
		Applied: max(c.applied, 1), Replaying: c.needsReplay(),
		Support: c.answerSupport(b), Witness: c.witnessLog(),
	}
}

// beforeHeartbeatReply records what a reply says about the follower itself. It runs before the
// reply's match index is counted, because the follower may have lost its disk.
func (c *Core) beforeHeartbeatReply(p *follower, b *message.HeartbeatReply) {
	c.noteReply(p, b.Incarnation)
	p.DiskFull, p.NoRoom, p.Clock = b.DiskFull, b.NoRoom, b.Clock
	p.Applied = b.Applied
	c.noteWitnessLog(p, b.Witness)
	c.noteSupport(p, b)
}

// afterHeartbeatReply finishes handling a heartbeat reply, and reports whether the reply counts toward its round's
// quorum. The reply of a rolled-back follower does not count: it confirms no read, and promises no lease.
func (c *Core) afterHeartbeatReply(p *follower, b *message.HeartbeatReply) bool {
	news := b.Lacks && c.voteStatus(p.ID) != mustRenew
	if b.Lacks {
		p.Forgetful = p.Incarnation
	}
	if c.waiveRenewal(p); c.voteStatus(p.ID) == mustRenew {
		if news {
			c.sendHeartbeat(p) // notify the follower at once, because this leader may not lead much longer
		}
		return false
	}
	c.measureReply(p, b)
	if b.Leased {
		p.LeasedRound = b.Round
	}
	return true
}
