package core

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Options are the settings of one member. All durations and limits must be positive.
type Options struct {
	Cluster string
	Group   raft.GroupID
	ID      raft.PeerID
	Addr    string // where this process is reached, unless a configuration has another address

	ElectionTimeout   time.Duration // a follower that loses its leader campaigns after [1, 2) of these
	HeartbeatInterval time.Duration
	// SuspicionTimeout is the least silence after which a leader is suspected, see detector.go. With
	// 0, or the election timeout, silence raises no suspicion.
	SuspicionTimeout time.Duration
	// Links is set in a Host, whose groups sleep while they are idle: see links.go.
	Links *liveness.Links

	// Foreign: members of another Raft library take part, see foreign.go.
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
	// StrictMembership: a member with data believes no stranger, see identity_doubt.go.
	StrictMembership bool

	Version        uint32            // of the state machine, see package metadata
	Labels         map[string]string // valid, and never changed
	VerifyInterval time.Duration     // between comparisons of the states; 0: on request
	// Schema says what the state machine can decode, see schema.go; empty: it does not say.
	Schema string
	// CheckCommand returns why a program with a schema could not apply a command in a group of that
	// version. It is a pure function, and is set together with Schema.
	CheckCommand func(cmd []byte, schema string, version uint32) error

	LeaseReads bool    // ask for the lease on which reads without a message rest, see lease.go
	ClockDrift float64 // the share of a lease that clocks may be wrong by; 0: a tenth

	Seed   uint64 // of the election jitter
	Sender uint64 // drawn anew at each start; marks the commands that this process forwards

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

	// BoundsBacklog: the log is shared, so what can't be compacted has a bound, see backlog.go.
	BoundsBacklog bool

	// KeepSnapshots is how many snapshots are kept. The log reaches back to the oldest of them, so
	// that it can still be used if the newer ones are damaged, but only while the log takes no more
	// than four times TrailingBytes, or four times the newest snapshot if that is larger.
	KeepSnapshots int
	// Damaged describes the newest snapshot if it can't be read. New is then given an older one.
	Damaged raft.SnapshotMeta
}

// Core is the state of one member. What it keeps only while it has its present role is in
// roleState.
type Core struct {
	o    Options
	now  time.Duration
	rand *rand.Rand

	roleState

	tail *logmanager.Tail // the log, the term and the vote
	box  ballotbox.Box    // the commit index
	// verified is the last index at which this member's log is known to agree with that of the
	// term's leader. A commit index from the leader is believed only up to here (§5.3).
	verified raft.Index

	candidacy      candidacy        // the election timer, and why it runs
	ballot         ballotbox.Ballot // the answers in the current round of votes or pre-votes
	previousBallot ballotbox.Ballot // the answers in the round of pre-votes before that one

	termSeq      uint64          // the write that makes the term durable
	heldMessages []heldMessage   // messages that wait for a write, in the order of their writes
	writes       []inflightWrite // oldest first
	fetching     []raft.PeerID   // peers for which a [Fetch] is not answered yet

	dispatched    raft.Index // the last index handed out for applying
	applied       raft.Index
	applying      []span // entries that are handed out and not yet applied, oldest first
	applyingBytes int    // the size of those entries
	// appliedAt is when the applied index last rose, or when the idle state machine last got work.
	appliedAt time.Duration

	snapshot       raft.SnapshotMeta // the newest one on this member; zero: none
	olderSnapshots []raft.Index      // last indexes of the snapshots kept before it, oldest first
	installing     Install           // the install in progress; zero: none
	installedBytes int64             // how much of that snapshot has been received
	installWorked  bool              // the host has worked on it since the leader was last told

	lastQuestion uint64     // id of the last ReadIndex; the first one is drawn anew at each start
	handovers    []handover // transfers whose callers wait to learn who leads next

	out           Output    // gathers what the next Take returns
	lastSituation Situation // what the last Take returned

	extensions
}

// inflightWrite is a write in flight.
type inflightWrite struct {
	seq   uint64
	at    time.Duration
	bytes int64 // of entries
}

// span is a series of entries that ends with last.
type span struct {
	last  raft.Index
	bytes int
}

// New returns a member that was just started. Its store holds s, and its state machine was restored
// from the newest snapshot that is durable and valid (zero: there is none). The log may begin after
// that snapshot, see [Core.lacksState].
func New(
	o Options, now time.Duration, s logmanager.Stored, snapshot raft.SnapshotMeta,
) (*Core, error) {
	start := o.start(&s, snapshot)
	tail, err := logmanager.NewTail(s, start, o.CacheBytes)
	if err != nil {
		return nil, err
	}
	if o.ElectionTimeout <= 0 || o.HeartbeatInterval <= 0 || o.HeartbeatInterval >= o.ElectionTimeout {
		return nil, fmt.Errorf("core: heartbeat interval %v must be positive and below the election "+
			"timeout %v", o.HeartbeatInterval, o.ElectionTimeout)
	}
	if s.HardState.Incarnation == 0 {
		return nil, errors.New("core: the store has no incarnation: see logmanager.InitialWrite")
	}
	if err := message.CheckProgram(o.Version, tail.Configuration()); err != nil {
		return nil, err
	}
	o.Replication = o.Replication.WithDefaults()
	o.ClockDrift = cmp.Or(o.ClockDrift, 0.1)
	c := &Core{
		o: o, now: now, tail: tail, rand: rand.New(rand.NewPCG(o.Seed, o.Sender)),
		dispatched: snapshot.Last.Index, applied: snapshot.Last.Index, snapshot: snapshot,
		lastQuestion: o.Sender,
	}
	if snapshot.Last.Index > 0 && o.KeepSnapshots > 1 {
		c.olderSnapshots = append(c.olderSnapshots, tail.First()-1) // there may be older ones
	}
	c.box.Learn(max(start.Last.Index, min(o.Kept, tail.Last().Index)))
	if err := c.startExtensions(&s); err != nil {
		return nil, err
	}
	c.verified = c.box.Commit()
	c.lastSituation = c.situation()
	return c, nil
}

func (c *Core) term() raft.Term { return c.tail.HardState().Term }

func (c *Core) advance(now time.Duration) {
	invariant.Check(now >= c.now, "time never goes back", uint64(now), uint64(c.now))
	c.now = now
	c.advanceApplyTarget()
}

// configuration returns the one in force: the newest in the log, committed or not (§6).
func (c *Core) configuration() *raft.Configuration { return c.tail.Configuration() }

// alone reports whether this member is the only voter.
func (c *Core) alone() bool {
	conf := c.configuration()
	return len(conf.Voters) == 1 && !conf.Joint() && c.votes()
}

func (c *Core) situation() Situation {
	s := Situation{Role: c.role, Term: c.term(), Leader: c.leader}
	if s.Role == Follower && !c.votes() {
		s.Role = Learner
	}
	return s
}

// Tick reports that time has passed. It must be called when [Core.NextDeadline] is reached, and may
// be called at any time.
func (c *Core) Tick(now time.Duration) {
	c.advance(now)
	if c.role == Leader {
		c.tickLeader()
	} else {
		c.tickElection()
	}
	c.afterTick()
}

// NextDeadline returns when the next Tick is needed.
func (c *Core) NextDeadline() time.Duration {
	at := c.electionDeadline()
	if l := c.leading; l != nil {
		at = min(l.heartbeatAt, l.checkAt)
	}
	return min(at, c.otherDeadline())
}

// Written reports that every write up to number seq is durable.
func (c *Core) Written(now time.Duration, seq uint64) {
	c.advance(now)
	done := 0
	for done < len(c.writes) && c.writes[done].seq <= seq {
		c.room.unwritten -= c.writes[done].bytes
		done++
	}
	invariant.Check(done > 0 && c.writes[done-1].seq == seq,
		"a write that finishes was taken, and finishes once", seq, uint64(len(c.writes)))
	c.writes = append(c.writes[:0], c.writes[done:]...)
	c.tail.Written(seq)
	c.releaseMessages()
	if c.selfVote != 0 && c.selfVote <= c.tail.WrittenSeq() {
		c.selfVote = 0
		c.recordVote(c.self(), true)
	}
	if c.role == Leader {
		c.countCommit()
	}
	c.settlePending()
}

// Applied reports that the state machine has applied every entry up to i.
func (c *Core) Applied(now time.Duration, i raft.Index) {
	c.advance(now)
	invariant.Check(i >= c.applied, "the applied index never falls", uint64(i), uint64(c.applied))
	invariant.Check(i <= c.dispatched, "only entries that were handed out are applied",
		uint64(i), uint64(c.dispatched))
	if i > c.applied {
		c.appliedAt = c.now
	}
	c.applied = i
	done := 0
	for done < len(c.applying) && c.applying[done].last <= i {
		c.applyingBytes -= c.applying[done].bytes
		done++
	}
	c.applying = append(c.applying[:0], c.applying[done:]...)
	c.settlePending()
}

// stalled reports whether the oldest write has been in flight for at least d, or the whole Host is
// stalled.
func (c *Core) stalled(d time.Duration) bool {
	if c.hosted.stalled {
		return true
	}
	return len(c.writes) > 0 && c.now-c.writes[0].at >= d
}
