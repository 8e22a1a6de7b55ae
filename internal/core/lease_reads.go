package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Lease reads need no message. While a leader holds a lease no other member can lead, so it serves
// linearizable reads from its own state (thesis §6.4.1), and work that only the leader may do can
// run. Reads of bounded staleness are at the end of this file.
//
// Without a lease, every linearizable read waits for a round of heartbeats.
//
// A lease changes one decision of the paper: a voter that has promised it neither votes nor
// campaigns until the promise ends ([Core.leaseForbidsVote]).
//
//   - With each round of heartbeats, the leader asks its followers to vote for nobody else for one
//     election timeout. A follower that promises this keeps its promise whatever happens to the
//     leader or to the stream from it, and also after its own restart.
//   - The lease counts from the start of the last round that a quorum has answered with that
//     promise. (The number of a round is the time when it began.) It lasts an election timeout,
//     less the share that clocks may be wrong by ([Core.leaseEnd]).
//   - A leader that wants a successor releases its followers: it names its last round, and from
//     then on that round and earlier ones give no lease. The successor passes the number on to the
//     voters.
//
// The core only computes when the lease ends, and publishes that in Output.Readable. A lease read
// is decided in one of two places:
//
//   - On the leader, in the caller's goroutine. Replica.AwaitFresh in internal/engine/replica/read.go has
//     member.Readable.Lease compare the end with the clock, and then waits until the commit index is applied. If
//     there is no lease, the read comes to [Core.ReadAfterLeaseMiss].
//   - A follower's read always goes to ReadAfterLeaseMiss, and the leader checks its lease in onReadIndex.
//
// Without a lease, voters drop a leader as soon as the stream from it breaks. So a lease makes
// failover slower, and it is asked for only where something needs it. Docs:
// docs/internals/decisions/0011-leases.md.

// The leader's side.

// leaseEnd returns the time before which no other member can lead, or 0 without a lease. Every lease read checks it.
func (c *Core) leaseEnd() time.Duration {
	l := c.leading
	if l == nil || c.leaseWanted() == 0 || !c.box.OwnTermCommitted() || c.stateless() {
		return 0
	}
	began, promiseLength := uint64(c.now), c.o.ElectionTimeout
	if !c.alone() {
		began = min(began, c.leasedRound())
		if began <= l.released {
			return 0
		}
		if began <= l.beforeTimeoutChange.round {
			promiseLength = l.beforeTimeoutChange.length
		}
	}
	length := time.Duration(float64(promiseLength) * (1 - c.o.ClockDrift))
	return time.Duration(began) + length
}

// leasedRound returns the latest round that a quorum has answered with a lease promise.
func (c *Core) leasedRound() uint64 {
	return c.quorumRound(func(p *follower) uint64 { return p.LeasedRound })
}

// leaseWanted returns the lease duration that the leader requests from its followers, or 0. A leader that wants a
// successor requests no lease. That applies while the leader is blocked. It also applies during a transfer, once the
// leader has stopped the leader-only work or has sent TimeoutNow.
func (c *Core) leaseWanted() time.Duration {
	t := &c.leading.transfer
	if !c.o.LeaseReads && !c.workWantsLease || t.releasedAt != 0 || t.askedAt != 0 || c.blocked() {
		return 0
	}
	return c.o.ElectionTimeout
}

// SetLeaderWork reports the state of work that only the leader may do. wanted means that such work needs a lease,
// even if Options.LeaseReads is off. working means that such work is running now.
func (c *Core) SetLeaderWork(now time.Duration, wanted, working bool) {
	c.advance(now)
	if wanted && !c.workWantsLease && c.leading != nil {
		c.leading.heartbeatAt = now // request the lease at once
	}
	c.workWantsLease, c.workRuns = wanted, working
}

// releaseLease gives up the lease, and returns the round up to which followers are released.
func (c *Core) releaseLease() uint64 {
	c.leading.released = c.leading.round
	return c.leading.released
}

// awaitEndOfWork reports whether a transfer must wait for work that depends on this leader's lease. Such work must
// end before the next leader's begins. awaitEndOfWork releases the lease, which tells the work to stop. Commands wait
// meanwhile, so the wait is limited to half an election timeout.
func (c *Core) awaitEndOfWork(t *transfer) bool {
	if !c.workRuns || t.askedAt != 0 {
		return false
	}
	if t.releasedAt == 0 {
		t.releasedAt = c.now
		c.releaseLease()
	}
	return c.now-t.releasedAt < c.times.endOfWork
}

// earlierLease records the lease length for the heartbeat rounds that began before the election timeout last changed.
// Such a round may be repeated with the new length, and a reply does not say which length it promises. So the leader
// assumes the shorter length.
type earlierLease struct {
	// round is the last heartbeat round before the election timeout changed.
	round  uint64
	length time.Duration
}

// changeLease is called before a leader's election timeout changes. It records the lease length that stays valid for
// the rounds that were already sent.
func (c *Core) changeLease(to time.Duration) {
	l, length := c.leading, min(c.o.ElectionTimeout, to)
	if l.beforeTimeoutChange.round == 0 || c.leasedRound() > l.beforeTimeoutChange.round {
		// The record of the previous change is about to be overwritten, so its rounds must no longer count for a
		// lease.
		l.released = max(l.released, l.beforeTimeoutChange.round)
	} else {
		length = min(length, l.beforeTimeoutChange.length)
	}
	l.beforeTimeoutChange = earlierLease{l.round, length}
}

// roundInterval returns the time until the next heartbeat round. The interval is shorter just after the election
// timeout was raised. A follower's longer lease promise counts only once it is durable, so the leader needs a second
// round before the old lease ends.
func (c *Core) roundInterval() time.Duration {
	f := c.leading.beforeTimeoutChange
	if f.round != 0 && c.leaseWanted() > 0 && c.leasedRound() <= f.round {
		return min(c.o.HeartbeatInterval, f.length/10)
	}
	if c.relaxed() {
		return c.relaxedInterval()
	}
	return c.o.HeartbeatInterval
}

// The follower's side.

// maxLease limits the lease that a leader may request, because a follower can't revoke its promise.
const maxLease = time.Hour

// leasePromise is the promise to vote only for the leader of a term.
type leasePromise struct {
	term raft.Term
	// round is the last heartbeat round in which the promise was given.
	round uint64
	until time.Duration
	// preRestartUntil is when a promise from before this member's restart ends at the latest. Its round is unknown,
	// so it can't be released early.
	preRestartUntil time.Duration
	// longestUntil is the end of the last promise that was as long as the lease duration in the hard state.
	longestUntil time.Duration
}

// rememberedPromise returns the lease promise of a member that has just started. It does not know when the promise
// was given, so it counts from now.
func rememberedPromise(now time.Duration, hard raft.HardState) leasePromise {
	until := now + min(max(hard.Lease, 0), maxLease)
	return leasePromise{term: hard.Term, until: until, preRestartUntil: until, longestUntil: until}
}

// promiseLease makes the lease promise that a heartbeat asks for, and reports whether the promise is durable. A
// promise that is not durable yet already binds this member, but the leader can rely on it only from the next round.
func (c *Core) promiseLease(b *message.Heartbeat) bool {
	if b.Lease <= 0 || b.Lease > maxLease {
		return false
	}
	if p := &c.promise; p.term == c.term() {
		p.round, p.until = max(p.round, b.Round), max(p.until, c.now+b.Lease)
	} else { // the previous leader's lease is over, or this leader could not have been elected
		*p = leasePromise{term: c.term(), round: b.Round, until: c.now + b.Lease}
	}
	if c.tail.HardState().Lease < b.Lease {
		c.tail.SetLease(b.Lease)
		c.leaseSeq = c.tail.Seq()
	}
	if c.tail.HardState().Lease == b.Lease {
		c.promise.longestUntil = c.now + b.Lease
	}
	return c.termDurable() && c.leaseSeq <= c.tail.WrittenSeq()
}

// shortenLeaseAt returns when the lease duration in the hard state can be lowered to this member's election timeout.
// Without that step, a member would still wait for the old, longer timeout after a restart.
func (c *Core) shortenLeaseAt() time.Duration {
	if c.tail.HardState().Lease <= c.o.ElectionTimeout {
		return never
	}
	return max(c.promise.longestUntil, c.now)
}

// shortenLease lowers the lease duration in the hard state when that is due. The new value still covers the remaining
// lease promises.
func (c *Core) shortenLease() {
	if p := &c.promise; c.now >= c.shortenLeaseAt() {
		c.tail.SetLease(max(p.until-c.now, c.o.ElectionTimeout))
		p.longestUntil = p.until
	}
}

// outstandingLease returns the lease duration to store in a new hard state, or 0 if no promise is outstanding.
func (c *Core) outstandingLease() time.Duration {
	if c.now < c.promise.until {
		return c.tail.HardState().Lease
	}
	return 0
}

// leaseForbidsVote reports whether a lease promise forbids this member to vote or campaign in the given term.
// released is the round up to which the previous term's leader has released its followers, or 0.
func (c *Core) leaseForbidsVote(term raft.Term, released uint64) bool {
	p := &c.promise
	if c.now >= p.until {
		return false
	}
	if released != 0 && p.term+1 < term { // another leader was elected after the one that received the promise
		return false
	}
	// The promise has not expired, so it binds unless its leader has released it. A release requires three things. The
	// vote is for the term right after the promise's. The release covers the promise's round. And any promise from
	// before a restart has expired, because the round of such a promise is unknown.
	isReleased := p.term+1 == term && p.round <= released && c.now >= p.preRestartUntil
	return !isReleased
}

// Reads of bounded staleness.

// Fresh says how old a member's state may be: everything that was acknowledged anywhere before At
// is in the log up to Index. Once Index is applied, the state is at most as old as At.
//
// A leader updates Fresh whenever a quorum answers a heartbeat round. A follower updates it from read index replies,
// and also from heartbeats. Each heartbeat reply carries the time on the follower's own clock. The leader waits until
// a quorum has confirmed a round that began after that reply arrived. Then it returns the follower's time together
// with its commit index. So no two clocks are compared, and it does not matter how long messages take.
type Fresh struct {
	At    time.Duration
	Index raft.Index
}

// learnFresh stores f if it is newer than c.fresh. It ignores measurements from before the last wall clock jump. The
// index may decrease, because the log may be shorter after [Core.ResetPeers].
func (c *Core) learnFresh(f Fresh) {
	if f.At > c.fresh.At && f.At <= c.now && f.At > c.wall.LastJump() {
		c.fresh = f
	}
}

// clockReading returns the current time for a [message.HeartbeatReply]. It adds a random offset that changes with each
// start. So if the leader returns a reading from before a restart, this member does not mistake it for a recent one.
func (c *Core) clockReading() uint64 { return uint64(c.now) + c.o.StartNonce }

// learnFreshness updates how fresh this follower's state is. f holds a clock reading that the follower sent earlier,
// and a commit index that the leader confirmed after receiving that reading.
func (c *Core) learnFreshness(f message.Freshness) {
	if f.Clock != 0 && !c.contradictsReadIndex(f.Index) {
		c.learnFresh(Fresh{time.Duration(f.Clock - c.o.StartNonce), f.Index})
	}
}

// freshnessRound is a heartbeat round that confirms, for all followers, the commit index at the time when the round
// began.
type freshnessRound struct {
	round uint64 // 0 if no round is open
	index raft.Index
}

// beginFreshnessRound associates the followers' latest clock readings with the round that is beginning.
func (c *Core) beginFreshnessRound() {
	l := c.leading
	if l.freshness.round != 0 || !c.box.OwnTermCommitted() {
		return
	}
	l.freshness = freshnessRound{l.round, c.box.Commit()}
	for _, p := range l.peers {
		p.Inquiry = p.Clock // the follower's last clock reading before this round
	}
}

// endFreshnessRound records the commit index that a quorum has confirmed by answering a round.
func (c *Core) endFreshnessRound(answered uint64) {
	l := c.leading
	if !c.box.OwnTermCommitted() {
		return
	}
	c.learnFresh(Fresh{time.Duration(min(answered, uint64(c.now))), c.box.Commit()})
	if l.freshness.round == 0 || answered < l.freshness.round {
		return
	}
	for _, p := range l.peers {
		p.FreshClock, p.FreshIndex = p.Inquiry, l.freshness.index
	}
	l.freshness = freshnessRound{}
}
