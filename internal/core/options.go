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
	Addr    string // where this process is reached, unless a configuration has another address

	ElectionTimeout   time.Duration // a follower that loses its leader campaigns after [1, 2) of these
	HeartbeatInterval time.Duration
	// SuspicionTimeout is the least silence after which a leader is suspected, see fast_failover.go.
	// With 0, or the election timeout, silence raises no suspicion.
	SuspicionTimeout time.Duration
	// Links is set in a Host, whose groups sleep while they are idle: see quiescence.go.
	Links *liveness.Links

	// Foreign: members of another Raft library take part, see compatibility.go.
	Foreign   bool
	CheckPeer func(raft.Peer) error // whether the others can have such a member; nil: any
	// Revision is the newest one of the protocol that this member speaks. Among members of another
	// library it must be 0.
	Revision envelope.Revision

	// Peers are the members that this one was given at its start, with their origin. The list may be
	// older than the log, or newer.
	Peers raft.Configuration
	// Origin is that of the only group that this member joins while it has no data; 0: any.
	Origin uint32
	// NeverFounds: the program founds no group by itself, so this member has not done so by mistake.
	// While it has no data, its vote counts in a first election only if every voter agrees.
	NeverFounds bool
	// StrictMembership: a member with data accepts no unconfirmed leader or candidate, see
	// unknown_peers.go.
	StrictMembership bool
	// Witness: this member has no state machine, see witness.go. It has no Version and no Schema, and
	// CatchUpBytes bounds what it keeps for full voters.
	Witness bool

	Version        uint32            // of the state machine, see package metadata
	Labels         map[string]string // valid, and never changed
	VerifyInterval time.Duration     // between comparisons of the states; 0: on request
	// Schema says what the state machine can decode, see member_metadata.go; empty: it does not say.
	Schema string
	// CheckCommand returns why a program with a schema could not apply a command in a group of that
	// version. It is a pure function, and is set together with Schema.
	CheckCommand func(cmd []byte, schema string, version uint32) error

	LeaseReads bool    // ask followers for a lease, so that reads need no message: lease_reads.go
	ClockDrift float64 // the share of a lease that clocks may be wrong by; 0: a tenth

	Seed uint64 // of the election jitter
	// StartNonce is a random number that is drawn anew at each start. It tells the commands, questions
	// and clock readings of this process from those of an earlier one.
	StartNonce uint64

	Replication replicator.Limits

	MaxCommandBytes int   // of one command
	MaxEntryBytes   int   // of the largest frame that a message can carry; 0: any
	MaxPendingBytes int64 // of commands to be forwarded, or appended and not yet durable and applied
	MaxApplyBytes   int   // of entries handed out for applying and not yet reported as applied
	MaxPendingReads int
	CacheBytes      int // of entries kept in memory although they are durable and applied
	// DurableState means that the state machine keeps its state on disk itself. It must never be ahead
	// of the log after a power loss, so it is only given entries that are durable here.
	DurableState bool
	// Kept is the last entry in such a state when the member starts. It is committed, and so is
	// everything before it.
	Kept raft.Index

	TrailingEntries int   // kept in the log although a snapshot covers them
	TrailingBytes   int64 // upper bound of the trailing entries; 0: no bound
	CatchUpBytes    int64 // upper bound of what is kept for followers that install a snapshot; 0: none
	CatchUpScales   bool  // that bound is at least the size of the snapshot

	// BoundsBacklog: the log is shared, so what can't be compacted has a bound, see full_disk.go.
	BoundsBacklog bool

	// KeepSnapshots is how many snapshots are kept. The log reaches back to the oldest of them, so
	// that it can still be used if the newer ones are damaged, but only while the log takes no more
	// than four times TrailingBytes, or four times the newest snapshot if that is larger.
	KeepSnapshots int
	// Damaged describes the newest snapshot if it can't be read. New is then given an older one.
	Damaged raft.SnapshotMeta
}

// Timeouts are the fields of [Options] that [Core.SetTimeouts] changes.
type Timeouts struct{ Election, Heartbeat, Suspicion time.Duration }

// Timeouts returns those in force.
func (c *Core) Timeouts() Timeouts {
	return Timeouts{c.o.ElectionTimeout, c.o.HeartbeatInterval, c.o.SuspicionTimeout}
}

// SetTimeouts changes the timeouts of a running member. What it has promised a leader stands, and
// so do the deadlines of transfers and changes in progress.
func (c *Core) SetTimeouts(now time.Duration, t Timeouts) {
	c.advance(now)
	invariant.Check(0 < t.Heartbeat && t.Heartbeat < t.Election,
		"heartbeats come within the election timeout", uint64(t.Heartbeat), uint64(t.Election))
	if t == c.Timeouts() {
		return
	}
	if l := c.leading; l != nil {
		c.changeLease(t.Election)
		l.heartbeatAt = now // followers must learn the new pace before they miss the old one
		if t.Election < c.o.ElectionTimeout {
			l.checkAt = now + t.Election // the last round may be older than that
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

// times are the durations that the protocol goes by. All derive from the election timeout and the
// heartbeat interval. Most bound a time without progress, so they hold for any link, disk and state
// machine.
type times struct {
	// slot separates two followers that ask for pre-votes. It covers an election on a local network,
	// so the second one rarely has to ask.
	slot time.Duration
	// headStart is how long a follower that is not fit leaves a suspected leader's place to others:
	// enough for an election on any link that suits the election timeout.
	headStart time.Duration
	// removedPause replaces the election timeout once a voter has said that this member was removed.
	// It keeps asking, because that voter may be behind.
	removedPause time.Duration
	// standIn is how long a member that may not lead waits after a sign that it is needed, before it
	// campaigns itself. Every other voter has had an election by then.
	standIn time.Duration
	// founding is how long the first election waits for every voter once a majority agrees. Each is
	// asked at least twice in that time.
	founding time.Duration

	// lateness is the half-life of a late heartbeat in the detector's memory. Pauses recur with
	// garbage collections and snapshots, which may be a minute apart.
	lateness time.Duration
	// roundTrip is the half-life of a slow reply. It is short, because every heartbeat measures anew.
	roundTrip time.Duration

	// diskStall is the age of a write that keeps a member from challenging a leader. It is short,
	// because a candidacy begins with a write, and the group has no leader until that is durable.
	diskStall time.Duration
	// applyStall is the age of a call of the state machine that keeps a member from challenging a
	// leader. It is longer than diskStall, because an election does not wait for that call.
	applyStall time.Duration

	// blocked is how long a leader with work may go without progress before it invites a successor.
	// It is long, because a stall often hits all members alike.
	blocked time.Duration
	// blockedInvited replaces blocked for the first entry of a leader that was asked to take over. It
	// is shorter, because the predecessor made progress, and can lead again.
	blockedInvited time.Duration

	// responsive is how lately a successor must have answered. It tolerates one lost heartbeat.
	responsive time.Duration
	// replayNotice is how long a member that replays lets an invitation wait. By then it has
	// answered a heartbeat, so the leader knows.
	replayNotice time.Duration
	// endOfWork is how long a transfer waits for work that depends on the lease. The other half of the
	// transfer's time is for the election.
	endOfWork time.Duration
	// handover is how long the caller of a transfer waits to learn who leads next: until the election
	// timer of every voter has fired.
	handover time.Duration
	// yieldPause separates attempts to hand over to a better leader. An attempt that fails delays
	// commands for an election timeout, so this keeps the group available nine tenths of the time.
	yieldPause time.Duration

	// revision is how long the word of a silent peer holds on what it understands. A leader that has
	// not heard a majority for half of that has stepped down.
	revision time.Duration
	// clockMemory is how long the wall clock of a silent voter still counts: enough for a restart.
	clockMemory time.Duration
	// outsiderTerm must pass before a peer without a vote may end a term of this leader again. A peer
	// that lies must not keep the group busy with elections.
	outsiderTerm time.Duration
	// saveAgain must pass before a follower may cause another snapshot. A peer that lies must not keep
	// the leader busy with snapshots.
	saveAgain time.Duration

	// mismatch is how long a peer of another group is reported after its last message. Without a
	// leader it asks for votes at least twice in that time.
	mismatch time.Duration
	// recovery is how long a voter's word counts that the group was recovered. A member that is told
	// that it was removed asks again within that time.
	recovery time.Duration
	// peerCheck is how long a member waits for the voters that it knows to say whether an unknown peer
	// may lead. If they were there, they would have answered, or elected one of them.
	peerCheck time.Duration
	// search is how long a peer is silent before it is looked for at another address, and the time
	// between attempts. A healthy group never dials an outdated address.
	search time.Duration
	// move is how long voters have to answer at new addresses: enough for a look-up, a connection and
	// a few repetitions, while the operator waits.
	move time.Duration

	// repeat is how long a message may go unanswered before its receiver is asked for it. Asking is
	// cheap, so it may well be less than a round trip.
	repeat time.Duration
	// catchUp is how long a peer that is behind may go without progress: enough for a restart, or for
	// a new connection.
	catchUp time.Duration
	// largeEntry is how long a large entry is tried before a snapshot is. The rest of catchUp is for
	// beginning that snapshot.
	largeEntry time.Duration

	// report is the least time between two reports of a follower, and between two reviews of them.
	// Both happen with heartbeats, and none of those should be missed for being a little early.
	report time.Duration
	// joinerReport is how long a new voter that has answered may take to report its version. It is
	// less than catchUp, so that the error names the version.
	joinerReport time.Duration

	// relaxed separates the rounds of a leader whose followers rely on the Host heartbeats. They still
	// reveal lost entries, and carry reports.
	relaxed time.Duration
	// rest is the longest time between the rounds of a resting leader. It is less than forgotten, and
	// half of what package health lets a state machine stall.
	rest time.Duration
	// forgotten is how long a follower that has not agreed to sleep waits for a heartbeat that is due,
	// before it asks for one. A few may be lost or late without causing more messages.
	forgotten time.Duration
	// probe is the longest pause between the heartbeats of a sleeping leader to an absent follower.
	probe time.Duration
}

func newTimes(o *Options) times {
	election, heartbeat := o.ElectionTimeout, o.HeartbeatInterval
	return times{
		slot:         election / 50,
		headStart:    election / 2,
		removedPause: 10 * election,
		standIn:      3 * election,
		founding:     4 * election,

		lateness:  60 * election,
		roundTrip: election,

		diskStall:  heartbeat,
		applyStall: election,

		blocked:        5 * election,
		blockedInvited: 2 * election,

		responsive:   3 * heartbeat,
		replayNotice: 2 * heartbeat,
		endOfWork:    election / 2,
		handover:     2 * election,
		yieldPause:   10 * election,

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

		relaxed:   max(election/2, heartbeat),
		rest:      5 * election / 2,
		forgotten: 3 * election,
		probe:     60 * election,
	}
}

// backoff doubles a wait with each consecutive failure. The zero value has seen none.
type backoff struct{ failures uint }

// maxDoublings bounds a backoff, so that the group notices within minutes that an obstacle is gone.
const maxDoublings = 5

func (b *backoff) fail() { b.failures = min(b.failures+1, maxDoublings) }

func (b *backoff) scale(wait time.Duration) time.Duration { return wait << b.failures }

// never is the time of a step that is not planned.
const never = time.Duration(math.MaxInt64)
