package core

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file has the settings of a member, those that can change while it runs, and the durations
// that derive from them.

// NodeOptions are the [Options] that reach the core unchanged from package node.
type NodeOptions struct {
	// FollowerCommit makes a leader let its followers commit the commands that they forward; see follower_commit.go.
	FollowerCommit bool
	// LeaseReads makes a leader keep a lease, so that reads need no messages; see lease_reads.go.
	LeaseReads bool
	// ClockDrift is the clock error that leases tolerate, as a fraction of the lease's duration. The default is 0.1.
	ClockDrift float64

	Replication replicator.Limits

	MaxCommandBytes int
	// MaxEntryBytes, if nonzero, is the size of the largest encoded entry that a message can carry.
	MaxEntryBytes int
	// MaxPendingBytes limits the total size of commands in progress. A command counts while it is forwarded to the
	// leader, and from its append until it is durable and applied.
	MaxPendingBytes int64
}

// Options are the settings of one member. All durations and limits must be positive.
type Options struct {
	NodeOptions
	roster.Identity
	metadata.Settings

	// A follower that loses its leader campaigns after one to two times ElectionTimeout.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// SuspicionTimeout is the shortest silence after which a follower suspects its leader; see fast_failover.go. If
	// it is 0 or equals the election timeout, silence raises no suspicion.
	SuspicionTimeout time.Duration
	// Links reports which peer processes are alive. It is nil unless the member runs in a node.Host; see quiescence.go.
	Links *liveness.Links

	// CheckPeer, if set, rejects a peer that another Raft library's format can't represent. It keeps the group
	// compatible with that library.
	CheckPeer func(raft.Peer) error

	// Checkpoint tells a restarted witness which entries it may discard. It is the last [Status.Checkpoint] that was
	// saved to disk, or zero.
	Checkpoint WitnessCheckpoint

	// Tries reports whether a state machine with the given Options.Schema tries each command while its member leads; see
	// trials.go. It must be pure. Nil means that none does.
	Tries func(schema string) bool
	// HangTimeout is how long a trial may execute before its leader counts as blocked.
	HangTimeout time.Duration
	// CommandCost, if set, estimates the running time of a command that waits for its trial; see trial_queue.go.
	CommandCost func(message.Command) time.Duration

	Speed SpeedOptions

	// Seed seeds the random election jitter.
	Seed uint64
	// StartNonce is a random number drawn at each start. It distinguishes this process's forwarded commands, read
	// index requests and clock readings from those of an earlier process.
	StartNonce uint64

	// MaxApplyBytes limits the entries that were passed to the state machine but are not yet applied.
	MaxApplyBytes int
	// MinFetchBytes is the size below which the reads for the state machine are not split into overlapping parts.
	MinFetchBytes   int
	MaxPendingReads int
	// CacheBytes limits the durable, applied entries that stay in memory.
	CacheBytes int
	// DurableState means that the state machine keeps its state on disk itself. It must never be ahead
	// of the log after a power loss, so it is only given entries that are durable here.
	DurableState bool
	// ForwardOnly is set unless the log's store is a logmanager.RewindingStore. The member then appends no gap, because it
	// could not remove it; see index_skip.go.
	ForwardOnly bool
	// Kept is the last index that the state machine has already persisted at startup, if it stores its own state (see
	// DurableState). All entries up to that index are committed.
	Kept raft.Index

	// TrailingEntries is how many entries stay in the log although a snapshot covers them.
	TrailingEntries int
	// TrailingBytes, if nonzero, limits the size of the log that is kept behind a snapshot.
	TrailingBytes int64
	// DurableGroups returns how many groups share TrailingBytes for their lagging peers; see KeepsForLagging. Nil means one.
	DurableGroups func() int64
	// CatchUpBytes, if nonzero, limits the log that is kept for followers that are installing a snapshot.
	CatchUpBytes int64
	// CatchUpScales raises CatchUpBytes to at least the size of the snapshot.
	CatchUpScales bool
	// KeepsForLagging keeps more than TrailingEntries, up to TrailingBytes, while a peer lacks those entries.
	KeepsForLagging bool
	// SnapshotFirst lets an empty member begin with a snapshot, even if the log has all entries; see empty_members.go.
	SnapshotFirst bool

	// BoundsBacklog enables a limit on the entries that this group can't compact yet. It is set if several groups share
	// one log, so that one group can't fill it; see full_disk.go.
	BoundsBacklog bool

	// KeepSnapshots is how many snapshots are kept, in case the newest is damaged. The log after the oldest one is kept
	// too, up to 4 * max(TrailingBytes, size of the newest snapshot).
	KeepSnapshots int
	// Damaged describes the newest snapshot if that snapshot is unreadable. In that case the caller passes an older
	// snapshot to [New]. Otherwise Damaged is nil or zero. It is a pointer to keep an idle member small.
	Damaged *raft.SnapshotMeta
}

// Timeouts are the fields of [Options] that [Core.SetTimeouts] changes.
type Timeouts struct{ Election, Heartbeat, Suspicion time.Duration }

// Timeouts returns the current timeouts.
func (c *Core) Timeouts() Timeouts {
	return Timeouts{c.o.ElectionTimeout, c.o.HeartbeatInterval, c.o.SuspicionTimeout}
}

// SetTimeouts changes the timeouts of a running member. Leases already granted keep their deadlines, and so do
// leadership transfers and membership changes in progress.
func (c *Core) SetTimeouts(now time.Duration, t Timeouts) {
	c.advance(now)
	invariant.Check(0 < t.Heartbeat && t.Heartbeat < t.Election,
		"heartbeats come within the election timeout", uint64(t.Heartbeat), uint64(t.Election))
	if t == c.Timeouts() {
		return
	}
	if l := c.leading; l != nil {
		c.changeLease(t.Election)
		// Send a heartbeat now to announce the new interval, because followers still expect the old one.
		l.heartbeatAt = now
		if t.Election < c.o.ElectionTimeout {
			// Postpone check-quorum, so that followers get a heartbeat to answer within the new, shorter timeout.
			l.checkAt = now + t.Election
		}
	}
	if t.Election < c.o.ElectionTimeout {
		c.shortenPauses(float64(t.Election) / float64(c.o.ElectionTimeout))
	}
	c.o.ElectionTimeout, c.o.HeartbeatInterval = t.Election, t.Heartbeat
	c.o.SuspicionTimeout = t.Suspicion
	c.wall.Retime(t.Election)
	c.times = newTimes(&c.o)
	c.known.Retime(t.Election, t.Heartbeat, c.times.contact, c.times.removedPause, c.times.probe)
	c.detector.retime(now, &c.o, &c.times, c.drawTimeout())
	if c.candidacy.reason == noLeader {
		c.askWithin(c.drawTimeout())
	}
}

// shortenPauses scales what remains of the pauses between attempts, which last many election timeouts.
func (c *Core) shortenPauses(by float64) {
	for _, until := range []*time.Duration{&c.autoTransfer.notUntil, &c.skipPausedUntil, &c.saveAgainAt} {
		if *until > c.now {
			*until = c.now + time.Duration(float64(*until-c.now)*by)
		}
	}
}

// Retention is the fields of [Options] that [Core.SetRetention] changes.
type Retention struct {
	TrailingEntries             int
	TrailingBytes, CatchUpBytes int64
	CatchUpScales               bool
	KeepsForLagging             bool
	SnapshotFirst               bool
}

// SetRetention changes how much of the log is kept behind a snapshot, and removes the rest.
func (c *Core) SetRetention(now time.Duration, r Retention) {
	c.advance(now)
	c.o.TrailingEntries, c.o.TrailingBytes = r.TrailingEntries, r.TrailingBytes
	c.o.CatchUpBytes, c.o.CatchUpScales = r.CatchUpBytes, r.CatchUpScales
	c.o.KeepsForLagging, c.o.SnapshotFirst = r.KeepsForLagging, r.SnapshotFirst
	c.compact()
}

// times holds the protocol's durations, which all derive from the election timeout and the heartbeat interval. Most
// limit the time without progress, not an operation's total time, so they need no tuning for slow networks, disks or
// state machines.
type times struct {
	// slot staggers elections: followers request pre-votes one after another, this far apart. It is long enough for an
	// election on a local network, so the first follower usually wins before the second starts.
	slot time.Duration
	// headStart is how long a follower delays its campaign to let a better candidate win. It is normally long enough
	// for one election.
	headStart time.Duration
	// removedPause is the interval between pre-vote attempts after a voter has told this member that it was removed
	// from the group. The member keeps trying, because that voter may be out of date.
	removedPause time.Duration
	// interimLeader is how long a member that normally may not lead, such as a raft.NeverLeader voter, waits before it
	// campaigns as a last resort. Every other voter has tried an election by then. A witness normally skips this wait;
	// see mustLeadInterim.
	interimLeader time.Duration
	// founding is how long a new group's first election waits for the remaining votes once it has a majority. Each
	// voter is asked at least twice in that time.
	founding time.Duration

	// lateness is the half-life with which the failure detector forgets that a heartbeat was late. It is long, because
	// the usual causes, garbage collections and snapshots, may recur a minute apart.
	lateness time.Duration
	// roundTrip is the half-life of the peak round-trip estimate. It is short, because every heartbeat gives a new
	// sample.
	roundTrip time.Duration

	// diskStall is how long a disk write may take before this member counts as a poor candidate. It is short, because
	// an election has to wait for the candidate to store its vote.
	diskStall time.Duration
	// applyStall is how long a state machine call may take before this member counts as a poor candidate. It can be
	// generous, because elections don't wait for the state machine.
	applyStall time.Duration

	// blocked is how long a leader with pending work may make no progress before it asks its followers to replace it.
	// It is long, because a stall often affects all members, and then a new leader would not help.
	blocked time.Duration
	// blockedInvited is how long a new leader has to commit its first entry after a leadership transfer. If it fails,
	// it asks to be replaced. The time is short, because the previous leader can take over again.
	blockedInvited time.Duration

	// responsive is how recently the target of a transfer must have replied. It tolerates one lost heartbeat.
	responsive time.Duration
	// replayNotice is how long a member that is still replaying its log ignores TimeoutNow. That leaves time for a
	// heartbeat reply to tell the leader about the replay.
	replayNotice time.Duration
	// endOfWork is how long a leadership transfer waits for the application's leader-only tasks to stop. It leaves half
	// of the transfer's timeout for the election.
	endOfWork time.Duration
	// handover is how long a request to transfer leadership waits for a new leader after the old one has stepped down.
	// Every voter's election timer fires within that time.
	handover time.Duration
	// successor is how long commands wait for the next leader after a transfer. It leaves time for an ordinary election with
	// priorities, in case the target dies.
	successor time.Duration
	// autoTransferPause is the minimum time between automatic leadership transfers. A failed transfer blocks commands,
	// so the pause is sized to keep the group available 90% of the time.
	autoTransferPause time.Duration

	// contact is how long a peer's last message counts as recent. It is twice the election timeout, so a leader that hears
	// from no majority steps down before that.
	contact time.Duration
	// clockMemory is how long a voter's reported wall clock time is remembered. It outlasts a restart of the voter.
	clockMemory time.Duration
	// saveAgain is the minimum time between two snapshots that followers request. It keeps a faulty peer from causing
	// constant snapshots.
	saveAgain time.Duration

	// recovery is how long this member remembers being told that it has missed a forced recovery of the group. It
	// outlasts the pause between pre-vote requests, whose replies repeat the news.
	recovery time.Duration
	// refusedRecovery is how long voters refuse a recovered member before it reports them. A longer log that is recovered too
	// wins sooner.
	refusedRecovery time.Duration
	// move is how long a membership change waits for voters to answer at their new addresses. It allows for a name
	// lookup, a connection and a few retries, but is short because an operator is waiting.
	move time.Duration

	// repeat is how long a sender waits for a reply before it asks whether its request was lost. Asking is cheap, so
	// this may be shorter than a round trip.
	repeat time.Duration
	// catchUp is how long a lagging peer may make no progress before it counts as stuck. It allows for a restart or a
	// reconnect.
	catchUp time.Duration
	// largeEntry is how long the leader retries a large entry before it sends a snapshot instead. It expires before the
	// peer counts as stuck (times.catchUp).
	largeEntry time.Duration

	// report is the minimum interval for sending and for checking followers' metadata, such as versions and labels.
	// Heartbeats trigger that work and may come early, so the value is below the heartbeat interval.
	report time.Duration
	// joinerReport is how long a new voter has to report its version, counted from its first reply. It expires before
	// the catch-up timeout, so that the error names the real cause.
	joinerReport time.Duration

	// relaxed is a group's heartbeat interval while failures are detected per process (node.Host). It is long, because
	// group heartbeats then only detect lost entries and collect the followers' metadata.
	relaxed time.Duration
	// maxDeferral is how long a leader may postpone its heartbeats while failures are detected per process (node.Host).
	// It is short enough that followers don't request a heartbeat (times.missedHeartbeat), and half the health check's
	// threshold for a stall.
	maxDeferral time.Duration
	// missedHeartbeat is how long a follower waits for an expected heartbeat before it requests one. It is long enough
	// that a few lost or late heartbeats cause no extra messages.
	missedHeartbeat time.Duration
	// probe is the longest interval between an idle leader's attempts to reach a follower that is down.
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
		successor:         10 * election,
		autoTransferPause: 10 * election,

		contact:     2 * election,
		clockMemory: 10 * election,
		saveAgain:   10 * election,

		recovery: 30 * election,
		move:     5 * election,

		refusedRecovery: 10 * election,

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

// maxDoublings caps the exponential backoff, so that a retry comes within minutes after the cause of the failures is
// gone.
const maxDoublings = 5

func (b *backoff) fail() { b.failures = min(b.failures+1, maxDoublings) }

func (b *backoff) scale(wait time.Duration) time.Duration { return wait << b.failures }

// never is the deadline of a step that is not scheduled.
const never = time.Duration(math.MaxInt64)

// damaged returns the snapshot that o.Damaged describes, or zero.
func (o *Options) damaged() raft.SnapshotMeta {
	if o.Damaged == nil {
		return raft.SnapshotMeta{}
	}
	return *o.Damaged
}
