package core

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/internal/core/observe"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file has the state of Figure 2, and the changes of term and role. The log, the term and the
// vote are in Core.tail, and the commit index is in Core.box.

// Core is the state of one member. What it keeps only while it has its present role is in
// roleState.
type Core struct {
	o    Options
	now  time.Duration
	rand *rand.Rand

	roleState

	tail *logmanager.Tail // the log, the term and the vote
	box  ballotbox.Box    // the commit index; sofa-jraft calls this the ballot box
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
	if err := message.CheckProgram(o.Version, tail.Configuration()); err != nil && !o.Witness {
		return nil, err
	}
	o.Replication = o.Replication.WithDefaults()
	o.ClockDrift = cmp.Or(o.ClockDrift, 0.1)
	o.DurableState = o.DurableState || o.Witness // a snapshot ahead of the log would reset the log
	c := &Core{
		o: o, now: now, tail: tail, rand: rand.New(rand.NewPCG(o.Seed, o.StartNonce)),
		dispatched: snapshot.Last.Index, applied: snapshot.Last.Index, snapshot: snapshot,
		lastQuestion: o.StartNonce,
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

// checkInvariants asserts what holds between any two inputs.
func (c *Core) checkInvariants() {
	last, commit := c.tail.Last().Index, c.box.Commit()
	invariant.Check(c.applied <= c.dispatched && c.dispatched <= commit,
		"applied <= handed out <= committed", uint64(c.applied), uint64(c.dispatched), uint64(commit))
	invariant.Check(commit <= last, "everything committed is in the log", uint64(commit), uint64(last))
	invariant.Check(c.tail.Durable() <= last, "everything durable is in the log", uint64(last))
	invariant.Check(c.verified <= last, "everything verified is in the log",
		uint64(c.verified), uint64(last))
	invariant.Check((c.role == Leader) == (c.leader == c.o.ID), "a leader knows that it leads",
		uint64(c.role))
	invariant.Check(c.leader != "" || c.pendingReads()+c.forwards.Queued() == 0,
		"nothing waits for a leader that is not known", uint64(c.term()))
	invariant.Check(c.tail.Last().Term <= c.term(), "no entry is of a later term than the member",
		uint64(c.tail.Last().Term), uint64(c.term()))
	invariant.Check(c.pendingBytes >= 0 && c.applyingBytes >= 0, "no byte is settled twice")
	invariant.Check(len(c.heldMessages) == 0 || c.tail.Seq() > c.tail.WrittenSeq(),
		"a message is held only while its write is in flight", uint64(len(c.heldMessages)))
	if c.role == Leader || c.role == Candidate {
		vote := c.tail.HardState().Vote
		invariant.Check(vote == c.o.ID, "a candidate votes for itself (§5.2)", uint64(c.term()))
	}
}

// Roles.

// roleState is what a member keeps while it has one role and one leader. Only setRole changes
// these, and it replaces the whole, so that nothing of the old role stays behind.
type roleState struct {
	role   Role
	leader raft.PeerID // empty: not known

	leading        *leadership // nil unless this member leads
	pendingVoteSeq uint64      // a candidate's own vote waits for this write; 0: it is durable
	invited        bool        // the last leader sent this candidate, or leader, a TimeoutNow

	// While a leader is known, this member or another:
	reads        reads
	pendingBytes int64 // of commands to be forwarded, or appended and not yet durable and applied

	// While another member leads:
	forwards     forward.Sender
	support      leaderSupport // see quiescence.go
	leaderCommit raft.Index    // the highest commit index in the leader's heartbeats and read indexes
	appendCommit raft.Index    // the highest one in its AppendEntries, which may be beyond this log
	reportAt     time.Duration // when the leader may be sent the next report of metadata
	toldSchema   bool          // this member has reported its schema to this leader
	toldWitness  bool          // this leader has said that this member is a witness
}

// leadership is what a member keeps while it leads.
type leadership struct {
	since       time.Duration
	peers       []*follower   // every peer that is sent the log, see syncFollowers
	heartbeatAt time.Duration // when the next round of heartbeats is due
	checkAt     time.Duration // when the next check-quorum is due; reads don't move it
	round       uint64        // the last round of heartbeats, numbered by the time when it began
	lastProbe   uint32        // the highest number of a probe that was sent to any peer
	freshness   freshnessRound

	inherited    raft.Index // the last entry of earlier terms
	seesDelivery bool       // the transport has reported bytes that move, see Delivering

	// earlierLifeEnd is the entry that a peer must have before it is sent entries, and that a snapshot
	// must cover before it is offered; 0 unless the log has two lives. See group_identity.go.
	earlierLifeEnd raft.Index

	released uint64 // lease promises for rounds up to this one don't count, see releaseLease
	// beforeTimeoutChange is the lease of rounds from before the last change of the timeout.
	beforeTimeoutChange earlierLease

	committedAt  time.Duration // when the commit index last rose
	waitingSince time.Duration // since when uncommitted entries have waited without any progress
	announce     announcement

	pending   []span // commands appended and not yet durable and applied, oldest first
	forwarded forward.Receiver

	change   *change // of the membership; nil: none
	drained  bool    // commands waited for it at the last Take, see witness.go
	leavers  []leaver
	transfer transfer

	reviewAt time.Duration // the first round after this time reviews the members' metadata
	review   metadata.Review
	rest     rest
	sleep    sleep

	// awaitsSchemas makes the commands of a new group wait until its founders have reported theirs.
	awaitsSchemas bool
}

// becomeFollower makes this member a follower in the given term. The leader may be empty: not
// known.
func (c *Core) becomeFollower(term raft.Term, leader raft.PeerID, cause error) {
	invariant.Check(term >= c.term(), "a term never falls", uint64(term), uint64(c.term()))
	if term > c.term() {
		c.beginTerm(raft.HardState{Term: term})
	}
	c.setRole(Follower, leader, cause)
}

// beginTerm enters a later term. It drops the held messages of the old one: the new leader may
// truncate entries that they acknowledge before they would leave.
func (c *Core) beginTerm(hard raft.HardState) {
	c.dropHeldMessages()
	c.markOutcomesUnknown()
	hard.Lease = c.outstandingLease()
	c.tail.SetHardState(hard)
	c.termSeq = c.tail.Seq()
	c.verified = c.box.Commit() // every later leader has what is committed (§5.4)
}

// markOutcomesUnknown tells the owner that this member may never learn whether the commands that
// were placed up to the current term are committed.
func (c *Core) markOutcomesUnknown() { c.out.OutcomeUnknown = max(c.out.OutcomeUnknown, c.term()) }

// setRole changes role and leader within the term. Everything that waits for the old ones is
// answered now, because no other answer will come.
func (c *Core) setRole(role Role, leader raft.PeerID, cause error) {
	invariant.Check(role != Leader || c.role == Candidate, "only a candidate becomes leader (§5.2)",
		uint64(c.role))
	if c.role == role && c.leader == leader {
		return
	}
	if c.leader != "" && c.leader != leader {
		c.markOutcomesUnknown() // the old leader may never be heard again
	}
	if c.role == Candidate {
		c.dropVoteRequests()
	}
	obstacle := c.blockedBy()
	old := c.roleState
	c.roleState = roleState{role: role, leader: leader}
	if role == Leader {
		c.leading = &leadership{
			since: c.now, waitingSince: c.now, inherited: c.tail.Last().Index,
			earlierLifeEnd: c.earlierLifeEnd(),
		}
	}
	c.replanFor(old.leader)
	old.forwards.Fail(c.placeForwarded)
	c.failReads(&old)
	c.noteSuccessor(leader)
	if old.leading != nil {
		c.endLeadership(old.leading, obstacle, cause)
	}
	c.settleHandovers()
}

// endLeadership answers the admin requests that only a leader can carry out. The obstacle is why
// this leader was blocked; nil: it was not.
func (c *Core) endLeadership(l *leadership, obstacle, cause error) {
	c.out.Cause = cmp.Or(obstacle, cause)
	c.box.Retire()
	c.rememberBlockage(obstacle != nil)
	if ch := l.change; ch != nil {
		c.answerChange(ch, Changed{Err: raft.ErrLeadershipLost, Unknown: ch.appended})
	}
	if t := &l.transfer; len(t.ids) > 0 { // their answer is who leads next
		until := c.now + c.times.handover
		c.handovers = append(c.handovers, handover{t.to, t.ids, until})
	}
}

// becomeLeader makes the winner of an election the leader of its term (§5.2).
func (c *Core) becomeLeader() {
	invariant.Check(c.electable() && c.won(), "a leader may lead, and has won", uint64(c.term()))
	invited := c.invited
	c.setRole(Leader, c.o.ID, nil)
	c.invited = invited
	c.resetAfterElection()
	c.beginRound()
	c.syncFollowers()
	c.leading.checkAt = c.now + c.o.HeartbeatInterval
	c.box.Lead(c.tail.Last().Index + 1)
	// The first entry of a term repeats the configuration in force. It commits what earlier terms left
	// (§5.4.2, §8), and tells every member the membership.
	first := c.openingConfiguration()
	c.openSchemas(&first) // member_metadata.go, like awaitsSchemas
	c.appendEntries(raft.EntryConfiguration, [][]byte{raft.EncodeConfiguration(first)})
	c.leading.awaitsSchemas = c.ownSchema(&first) != "" && c.tentativeFrom() != 0
}

// follows reports whether another member is known to lead.
func (c *Core) follows() bool { return c.leader != "" && c.role != Leader }

// What a leader knows of each follower: nextIndex and matchIndex, in [replicator.Progress].

// follower is all that a leader knows of a peer that it sends the log. syncFollowers makes and
// drops these records, so a peer that is added again inherits nothing.
//
// What it has forwarded is not here, because that must outlast its membership: see forwarding.go.
type follower struct {
	// About its present data directory. startOver resets these.
	replicator.Progress
	catchUp   catchUp
	toldAhead raft.Index        // the last commit index that announceAtOnce has sent it
	seen      *observe.Follower // its measured progress; nil: none since it was last silent

	// About its process.
	replies replies
	support followerSupport
	report  *message.Report // its newest report of metadata
	schema  string          // the schema that it has reported, until a configuration has it
	witness message.WitnessLog
	waits   bool // it has asked for a heartbeat, which leaves with the next output
}

func (c *Core) newFollower(id raft.PeerID) *follower {
	p := &follower{Progress: replicator.Progress{ID: id}}
	if c.o.Links != nil {
		p.support.deliveringAt = c.o.Links.To(id).DeliveringAt
	}
	c.startOver(p)
	return p
}

// startOver forgets what was known of a follower's log, except that it was rolled back.
func (c *Core) startOver(p *follower) {
	forgetful := p.Forgetful
	p.Progress = *replicator.New(p.ID, c.tail.Last().Index, c.o.Replication, c.times.repeat, c.now)
	p.Forgetful, p.Fetching, p.seen = forgetful, slices.Contains(c.fetching, p.ID), nil
	p.toldAhead = 0
	p.catchUp = catchUp{
		lapEnd: max(c.box.Commit(), 1), lapBegan: c.now, gapAt: c.now, movedAt: c.now,
		probeBase: c.leading.lastProbe,
	}
}

// peers returns every peer that is sent the log: none unless this member leads.
func (c *Core) peers() []*follower {
	if c.leading == nil {
		return nil
	}
	return c.leading.peers
}

// peer returns the record of a peer; nil: it is not sent the log.
func (c *Core) peer(id raft.PeerID) *follower {
	for _, p := range c.peers() {
		if p.ID == id {
			return p
		}
	}
	return nil
}
