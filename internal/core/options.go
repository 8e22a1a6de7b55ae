package core

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file has the settings of a member, those that can change while it runs, and the durations
// that derive from them.

// Options are the settings of one member. All durations and limits must be positive.
type Options struct {
	Cluster string
	Group   raft.GroupID
	ID      raft.PeerID
	// Addr is the address of this process. An address in the configuration takes precedence.
	Addr string

	// A follower that loses its leader campaigns after one to two times ElectionTimeout.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// SuspicionTimeout is the shortest silence after which a follower suspects its leader; see fast_failover.go. If
	// it is 0 or equals the election timeout, silence raises no suspicion.
	SuspicionTimeout time.Duration
	// Links reports which peer processes are live. It is set only in a Host; see quiescence.go.
	Links *liveness.Links

	// Foreign is set if the group includes members of another Raft library; see compatibility.go.
	Foreign bool
	// CheckPeer, if set, rejects a member that the other library can't represent.
	CheckPeer func(raft.Peer) error
	// Revision is the newest protocol revision that this member speaks. It must be 0 if Foreign is set.
	Revision envelope.Revision

	// Peers is the member list that this member was started with, including its origin. The list may be older or
	// newer than the log.
	Peers raft.Configuration
	// Origin, if nonzero, is the origin of the only group that this member may join while it has no data.
	Origin uint32
	// NeverFounds is set if the program never bootstraps a group by itself, and so can't have done so by mistake.
	// While this member has no data, its vote counts in a bootstrap election only if every voter agrees.
	NeverFounds bool
	// StrictMembership makes a member with data reject any leader or candidate that it can't confirm as a voter; see
	// unknown_peers.go.
	StrictMembership bool
	// Witness is set if this member has no state machine; see witness.go. A witness has no Version or Schema, and
	// CatchUpBytes limits the log that it keeps for the other voters.
	Witness bool
	// Checkpoint is the last [Status.Checkpoint] that the host of a witness has stored, or zero.
	Checkpoint WitnessCheckpoint

	// Version is the version of the state machine; see package metadata.
	Version uint32
	// Labels must be valid, and must not be modified.
	Labels map[string]string
	// VerifyInterval is the time between comparisons of the members' states. If it is 0, they are compared only on
	// request.
	VerifyInterval time.Duration
	// Schema, if set, describes the commands that the state machine can decode; see member_metadata.go.
	Schema string
	// CheckCommand returns an error if a program with the given schema could not apply cmd in a group of the given
	// version. It must be a pure function, and is set together with Schema.
	CheckCommand func(cmd []byte, schema string, version uint32) error

	// LeaseReads makes a leader keep a lease, so that reads need no messages; see lease_reads.go.
	LeaseReads bool
	// ClockDrift is the fraction of a lease by which clocks may be wrong. The default is 0.1.
	ClockDrift float64

	// Seed seeds the random election jitter.
	Seed uint64
	// StartNonce is a random number drawn at each start. It distinguishes this process's forwarded commands, read
	// index requests and clock readings from those of an earlier process.
	StartNonce uint64

	Replication replicator.Limits

	MaxCommandBytes int
	// MaxEntryBytes, if nonzero, is the size of the largest encoded entry that a message can carry.
	MaxEntryBytes int
	// MaxPendingBytes limits the commands that are being forwarded, or are appended but not yet durable and applied.
	MaxPendingBytes int64
	// MaxApplyBytes limits the entries that were passed to the state machine but are not yet applied.
	MaxApplyBytes   int
	MaxPendingReads int
	// CacheBytes limits the durable, applied entries that stay in memory.
	CacheBytes int
	// DurableState means that the state machine keeps its state on disk itself. It must never be ahead
	// of the log after a power loss, so it is only given entries that are durable here.
	DurableState bool
	// Kept is the index of the last entry that a durable state machine (see DurableState) has on disk at startup. All
	// entries up to Kept are committed.
	Kept raft.Index

	// TrailingEntries is how many entries stay in the log although a snapshot covers them.
	TrailingEntries int
	// TrailingBytes, if nonzero, limits the size of the trailing entries.
	TrailingBytes int64
	// CatchUpBytes, if nonzero, limits the log that is kept for followers that are installing a snapshot.
	CatchUpBytes int64
	// CatchUpScales raises CatchUpBytes to at least the size of the snapshot.
	CatchUpScales bool

	// BoundsBacklog limits the entries that can't be compacted yet. It is set if groups share a log; see
	// full_disk.go.
	BoundsBacklog bool

	// KeepSnapshots is how many snapshots are kept. The log reaches back to the oldest snapshot, so that it stays
	// usable if the newer ones are damaged. That part of the log is limited to four times TrailingBytes or four times
	// the newest snapshot, whichever is larger.
	KeepSnapshots int
	// Damaged describes the newest snapshot if it can't be read. New is then given an older one.
	Damaged raft.SnapshotMeta
}

// Timeouts are the fields of [Options] that [Core.SetTimeouts] changes.
type Timeouts struct{ Election, Heartbeat, Suspicion time.Duration }

// Timeouts returns the current timeouts.
func (c *Core) Timeouts() Timeouts {
	return Timeouts{c.o.ElectionTimeout, c.o.HeartbeatInterval, c.o.SuspicionTimeout}
}

// SetTimeouts changes the timeouts of a running member. Lease promises, and the deadlines of transfers and membership
// changes in progress, are not affected.
func (c *Core) SetTimeouts(now time.Duration, t Timeouts) {
	c.advance(now)
	invariant.Check(0 < t.Heartbeat && t.Heartbeat < t.Election,
		"heartbeats come within the election timeout", uint64(t.Heartbeat), uint64(t.Election))
	if t == c.Timeouts() {
		return
	}
	if l := c.leading; l != nil {
		c.changeLease(t.Election)
		// Announce the new heartbeat interval before followers miss a heartbeat at the old one.
		l.heartbeatAt = now
		if t.Election < c.o.ElectionTimeout {
			// Postpone check-quorum, because the last heartbeat round may be older than the new, shorter timeout.
			l.checkAt = now + t.Election
		}
	}
	c.o.ElectionTimeout, c.o.HeartbeatInterval = t.Election, t.Heartbeat
	c.o.SuspicionTimeout = t.Suspicion
	c.wall.Retime(t.Election)
	c.times = newTimes(&c.o)
	c.detector.retime(now, &c.o, &c.times, c.drawTimeout())
	if c.candidacy.reason == noLeader {
		c.askWithin(c.drawTimeout())
	}
}

// Retention is the fields of [Options] that [Core.SetRetention] changes.
type Retention struct {
	TrailingEntries             int
	TrailingBytes, CatchUpBytes int64
	CatchUpScales               bool
}

// SetRetention changes how much of the log is kept behind a snapshot, and removes the rest.
func (c *Core) SetRetention(now time.Duration, r Retention) {
	c.advance(now)
	c.o.TrailingEntries, c.o.TrailingBytes = r.TrailingEntries, r.TrailingBytes
	c.o.CatchUpBytes, c.o.CatchUpScales = r.CatchUpBytes, r.CatchUpScales
	c.compact()
}

// times holds the protocol's durations, which all derive from the election timeout and the heartbeat interval. Most
// of them limit a period without progress, so they suit any network, disk and state machine.
type times struct {
	// slot is the delay between the pre-vote requests of two consecutive followers. It covers an election on a local
	// network, so the second follower rarely has to ask.
	slot time.Duration
	// headStart is how long a follower that would lead poorly lets others replace a suspected leader first. It is long
	// enough for one election, provided that the election timeout suits the network.
	headStart time.Duration
	// removedPause replaces the election timeout once a voter has reported that this member was removed. The member
	// keeps requesting pre-votes, because that voter may be out of date.
	removedPause time.Duration
	// interimLeader is how long a member that normally may not lead waits before it campaigns as an interim leader.
	// Every other voter has tried an election by then.
	interimLeader time.Duration
	// founding is how long the bootstrap election waits for the remaining voters once a majority agrees. Each voter
	// is asked at least twice in that time.
	founding time.Duration

	// lateness is the half-life of a late heartbeat in the detector's memory. Pauses recur with
	// garbage collections and snapshots, which may be a minute apart.
	lateness time.Duration
	// roundTrip is the half-life of a slow reply in the round-trip estimate. It is short, because every heartbeat
	// gives a new sample.
	roundTrip time.Duration

	// diskStall is how long a write may be in flight before this member stops challenging a leader. It is short,
	// because a campaign begins with a write, and the group has no leader until that write is durable.
	diskStall time.Duration
	// applyStall is the equivalent of diskStall for a state machine call. It is longer, because an election does not
	// wait for that call.
	applyStall time.Duration

	// blocked is how long a leader with work may go without progress before it invites a successor.
	// It is long, because a stall often hits all members alike.
	blocked time.Duration
	// blockedInvited is used instead of the field blocked for a leader that was elected by a transfer, until that
	// leader commits its first entry. It is shorter, because the previous leader made progress and can lead again.
	blockedInvited time.Duration

	// responsive is how recently the target of a transfer must have replied. It tolerates one lost heartbeat.
	responsive time.Duration
	// replayNotice is how long a member that is replaying its log ignores TimeoutNow. Within that time the member
	// answers a heartbeat, which tells the leader about the replay.
	replayNotice time.Duration
	// endOfWork is how long a transfer waits for the end of work that depends on the lease. It is half of the
	// transfer's timeout, which leaves the other half for the election.
	endOfWork time.Duration
	// handover is how long the caller of a transfer waits to learn the next leader. By then every voter's election
	// timer has fired.
	handover time.Duration
	// autoTransferPause separates automatic transfers to a better leader. A failed transfer delays commands for an
	// election timeout, so this keeps the group available 90% of the time.
	autoTransferPause time.Duration

	// revision is how long a silent peer's reported protocol revision stays valid. It is twice the election timeout,
	// after which a leader that hears no majority steps down.
	revision time.Duration
	// clockMemory is how long the wall clock of a silent voter still counts: enough for a restart.
	clockMemory time.Duration
	// outsiderTerm is the minimum time between two terms that non-voters force this leader to end. It keeps a faulty
	// peer from causing constant elections.
	outsiderTerm time.Duration
	// saveAgain is the minimum time between two snapshots that followers request. It keeps a faulty peer from causing
	// constant snapshots.
	saveAgain time.Duration

	// mismatch is how long a peer from another group stays in the status after its last message. A peer without a
	// leader requests votes at least twice in that time.
	mismatch time.Duration
	// recovery is how long a voter's report of a forced recovery stays valid. A member that was told of its removal
	// requests pre-votes again within that time, which renews the report.
	recovery time.Duration
	// peerCheck is how long a member waits for the known voters to confirm or reject an unknown peer. Running voters
	// would have answered by then, or elected a leader.
	peerCheck time.Duration
	// search is how long a peer must be silent before other addresses are tried, and the time between attempts. A
	// healthy group never dials an outdated address.
	search time.Duration
	// move is how long a membership change waits for voters to answer at their new addresses. It allows for a name
	// lookup, a connection and a few retries, but is short because an operator is waiting.
	move time.Duration

	// repeat is how long a request may go unanswered before the sender asks whether it arrived. Asking is cheap, so
	// this may be less than a round trip.
	repeat time.Duration
	// catchUp is how long a peer that is behind may go without progress: enough for a restart, or for
	// a new connection.
	catchUp time.Duration
	// largeEntry is how long the leader retries a large entry before it sends a snapshot instead. It is less than
	// catchUp, so that the snapshot can start before the peer counts as stuck.
	largeEntry time.Duration

	// report is the minimum time between two metadata reports of a follower, and between two reviews by the leader.
	// Both are triggered by heartbeats, so the value is below the heartbeat interval: a slightly early heartbeat must
	// still trigger them.
	report time.Duration
	// joinerReport is how long a new voter may take to report its version after it has first answered. It is less than
	// catchUp, so that the membership change fails with an error about the version, not about catching up.
	joinerReport time.Duration

	// relaxed is the heartbeat interval of a leader whose followers rely on Host heartbeats. The group's own
	// heartbeats still reveal lost entries and trigger metadata reports.
	relaxed time.Duration
	// maxDeferral is the longest time for which a leader in a Host defers a heartbeat round. It is less than
	// missedHeartbeat. It is also half the time for which package health lets a state machine stall.
	maxDeferral time.Duration
	// missedHeartbeat is how long a follower that has not agreed to sleep waits for an overdue heartbeat before it
	// requests one. A few heartbeats may be lost or late without causing more messages.
	missedHeartbeat time.Duration
	// probe is the longest interval between a sleeping leader's heartbeats to a follower that is down.
	probe time.Duration
}

func newTimes(o *Options) times {
	election, heartbeat := o.ElectionTimeout, o.HeartbeatInterval
	return times{
		slot:          election / 50,
		headStart:     election / 2,
		removedPause:  10 * election,
		interimLeader: 3 * election,
		founding:      4 * election,

		lateness:  60 * election,
		roundTrip: election,

		diskStall:  heartbeat,
		applyStall: election,

		blocked:        5 * election,
		blockedInvited: 2 * election,

		responsive:        3 * heartbeat,
		replayNotice:      2 * heartbeat,
		endOfWork:         election / 2,
		handover:          2 * election,
		autoTransferPause: 10 * election,

		revision:     2 * election,
		clockMemory:  10 * election,
		outsiderTerm: 10 * election,
		saveAgain:    10 * election,

		mismatch:  5 * election,
		recovery:  30 * election,
		peerCheck: 4 * election,
		search:    election / 2,
		move:      5 * election,

		repeat:     2 * heartbeat,
		catchUp:    10 * election,
		largeEntry: 5 * election,

		report:       heartbeat / 2,
		joinerReport: 5 * election,

		relaxed:         max(election/2, heartbeat),
		maxDeferral:     5 * election / 2,
		missedHeartbeat: 3 * election,
		probe:           60 * election,
	}
}

// backoff doubles a wait with each consecutive failure. The zero value means no failures.
type backoff struct{ failures uint }

// maxDoublings bounds a backoff, so that the group notices within minutes that an obstacle is gone.
const maxDoublings = 5

func (b *backoff) fail() { b.failures = min(b.failures+1, maxDoublings) }

func (b *backoff) scale(wait time.Duration) time.Duration { return wait << b.failures }

// never is the deadline of a step that is not scheduled.
const never = time.Duration(math.MaxInt64)
