package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/observe"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// The status is what a member tells operators and health checks about itself and its followers.
// Package observe measures the progress, and this file feeds it. It also sends pings: empty
// messages that test whether the streams of an idle group still work.
//
// Without it nobody could tell a healthy group from one whose follower has stopped applying. No
// decision of the protocol depends on it.

// Status is a copy of what a member knows of itself and, while it leads, of the others.
type Status struct {
	Situation
	Vote              raft.PeerID
	Incarnation       uint64      // of this member's data directory
	WasCurrent        bool        // since its start, the log has reached what a leader had committed
	ChecksUnknownPeer bool        // since it last heard a leader, an unknown peer has asked to lead
	AcceptedUnknown   raft.PeerID // the last such peer that was accepted without confirmation
	Superseded        bool        // it has founded its group a second time, and met the first one
	Relocated         []raft.Peer // members that answer at these addresses, not at the listed ones
	RolledBack        bool        // since its start, the log has lacked what it had acknowledged
	First             raft.Index  // of the log
	Last              raft.LogID
	Durable           raft.Index // the log is on disk up to here
	Committed         raft.Index
	LeaderCommit      raft.Index    // the highest that the leader has named, at least Committed
	LeaderHeardAt     time.Duration // when another member that led was last heard; 0: never
	Applied           raft.Index
	Configuration     raft.Configuration // shared: read only
	Snapshot          raft.SnapshotMeta  // the newest one on this member
	Installing        raft.SnapshotMeta  // being received from the leader; zero: none
	InstalledBytes    int64              // of it, received so far
	LacksState        bool               // the newest snapshot was damaged, see [Core.lacksState]
	Peers             []PeerStatus       // while leading: every other member, joiners and leavers
	PendingBytes      int64              // of commands not yet durable and applied
	PendingReads      int
	Changing          *raft.Configuration // while leading: what the membership is being changed to
	Transferring      raft.PeerID         // while leading: who is to take over; empty: nobody
	NoVote            []raft.PeerID       // voters whose votes don't count now, see disk_identity.go
	Awaited           []raft.PeerID       // voters that the group's first election waits for
	// ConfigurationLost: Configuration may be outdated, see [Core.knowsConfiguration].
	ConfigurationLost bool
	// AwaitsAll: no majority will do without them, because too many of the others are blank.
	AwaitsAll       bool
	MismatchedPeers []raft.PeerID // peers of another group of the same name, see group_identity.go
	Refused         []Refused     // the first peers that asked for more than they may; shared
	Refusals        uint64        // how many messages were refused for that reason
	Removed         bool          // this member was removed from the group
	Blocked         error         // while leading: why it makes no progress; nil: it does
	CachedBytes     int           // of entries in memory
	DiskFull        bool          // this member's log has no room for commands
	Backlogged      bool          // the reason is the backlog, not the disk: see full_disk.go
	Asleep          bool          // see [Core.Asleep]
	LeaderLive      bool          // the leader's Host is live, so there is no election timer

	Witness message.WitnessLog // zero: this member is not a witness

	GivenUp          bool        // it has stopped for good, see forced_recovery.go
	RecoveredWithout raft.PeerID // this voter says that the group was recovered without it
}

// PeerStatus is what a leader knows of another member.
type PeerStatus struct {
	ID            raft.PeerID
	State         string        // probe, replicate or snapshot
	Match         raft.Index    // its durable log agrees up to here
	Next          raft.Index    // the next entry to send
	Inflight      int           // messages with entries, sent and not answered
	InflightBytes int           // of entries in them
	LastHeard     time.Duration // since its last answer
	DiskFull      bool          // it takes no commands
	Incarnation   uint64        // of the data directory that it answers from; 0: not known
	NoVote        bool          // its vote does not count now
	LostLog       bool          // it lacks what it had acknowledged, and has not been told yet

	Snapshot      raft.SnapshotMeta // what it is installing, in state snapshot
	SnapshotBytes int64             // of it, received so far
	Hindrance     Hindrance

	Witness message.WitnessLog // by its last reply; zero: it is not a witness
	Misfit  bool               // it is of the wrong kind or release, as Hindrance says
}

// Settled returns the first index of the log, and the last one that is committed and durable.
func (c *Core) Settled() (first, last raft.Index) {
	return c.tail.First(), min(c.box.Commit(), c.tail.Durable())
}

// Status returns a copy of the state, for people to look at.
func (c *Core) Status() Status {
	s := Status{
		Situation: c.situation(), Vote: c.tail.HardState().Vote, Incarnation: c.incarnation(),
		WasCurrent: c.wasCurrent, ChecksUnknownPeer: c.peerCheck.asked,
		AcceptedUnknown: c.acceptedUnknown,
		RolledBack:      c.rolledBack, Superseded: c.superseded(),
		Relocated: c.addresses.RelocatedIn(c.configuration()),
		First:     c.tail.First(), Last: c.tail.Last(), Durable: c.tail.Durable(),
		Committed: c.box.Commit(), Applied: c.applied, Configuration: *c.configuration(),
		Snapshot: c.snapshot, Installing: c.installing.Meta, InstalledBytes: c.installedBytes,
		LacksState: c.lacksState(), ConfigurationLost: !c.knowsConfiguration(),
		PendingBytes: c.pendingBytes + c.waiting.bytes,
		PendingReads: c.pendingReads(), CachedBytes: c.tail.CachedBytes(),
		Awaited: c.awaitedFounders(), Removed: c.removed(), Blocked: c.blockedBy(),
		MismatchedPeers: c.mismatchedPeers(), AwaitsAll: c.awaitsAll(),
		Refused: c.refused[:len(c.refused):len(c.refused)], Refusals: c.refusals,
		DiskFull: c.room.full(), Backlogged: c.room.backlogged,
		LeaderHeardAt: c.detector.heardAt,
		LeaderCommit:  max(c.box.Commit(), c.leaderCommit, c.appendCommit),
		Asleep:        c.Asleep(), LeaderLive: c.follows() && c.detector.hostLive,
		GivenUp: c.givenUp(), RecoveredWithout: c.leftOutBy(), Witness: c.witnessLog(),
	}
	for _, p := range s.Configuration.Members() {
		if s.Configuration.IsVoter(p.ID) && c.voteStatus(p.ID).suspended() {
			s.NoVote = append(s.NoVote, p.ID)
		}
	}
	if l := c.leading; l != nil {
		s.Transferring = l.transfer.to
		if l.change != nil {
			target := l.change.target.Clone()
			s.Changing = &target
		}
	}
	s.Peers = slices.Grow(s.Peers, len(c.peers()))
	for _, p := range c.peers() {
		messages, bytes := p.Inflight()
		s.Peers = append(s.Peers, PeerStatus{
			ID: p.ID, State: p.State.String(), Match: p.Match, Next: p.Next,
			Inflight: messages, InflightBytes: bytes, LastHeard: c.now - p.LastReply,
			DiskFull: p.DiskFull, Incarnation: p.Incarnation,
			NoVote: slices.Contains(s.NoVote, p.ID), LostLog: c.voteStatus(p.ID) == mustRenew,
			Snapshot: p.Installing, SnapshotBytes: p.InstalledBytes, Hindrance: c.hindrance(p),
			Witness: p.witness, Misfit: c.misfit(p) != "",
		})
	}
	return s
}

// The summary, which tells whether a new status is worth building.

// Summary is the part of a [Status] that somebody must be told of, and takes no allocation. While
// it is stable and stays the same, only indexes, times and counts change in the status: nothing is
// worth an event or a line in the log.
type Summary struct {
	// Stable: there is a leader, and nothing is wrong or under way that the other fields don't show.
	// Without it they are zero.
	Stable bool

	Situation
	LeaderAddr      string
	Configuration   raft.Index
	Committed       bool // that configuration is committed
	Snapshot        raft.Index
	Refused         int
	AcceptedUnknown raft.PeerID
	RolledBack      bool
	// A bit for each of Status.Peers: it was not heard for an election timeout; it is absent.
	Silent, Absent uint64
}

// Summary returns the summary of the present status.
func (c *Core) Summary() Summary {
	if !c.stable() {
		return Summary{}
	}
	conf := c.configuration()
	o := Summary{
		Stable: true, Situation: c.situation(),
		Configuration: conf.Index, Committed: conf.Index <= c.box.Commit(),
		Snapshot: c.snapshot.Last.Index, Refused: len(c.refused), AcceptedUnknown: c.acceptedUnknown,
		RolledBack: c.rolledBack,
	}
	o.LeaderAddr, _ = c.Address(c.leader)
	for i, p := range c.peers() {
		if c.now-p.LastReply > c.o.ElectionTimeout {
			o.Silent |= 1 << i
		}
		if p.support.absent {
			o.Absent |= 1 << i
		}
	}
	return o
}

func (c *Core) stable() bool {
	conf := c.configuration()
	if c.leader == "" || conf.Joint() || c.installing.Meta.Last.Index != 0 || c.lacksState() ||
		c.room.full() || c.removed() || c.givenUp() || c.superseded() ||
		len(c.mismatchedPeers())+len(c.addresses.RelocatedIn(conf)) > 0 {
		return false
	}
	for i := range conf.Voters {
		if c.voteStatus(conf.Voters[i].ID).suspended() {
			return false
		}
	}
	l := c.leading
	if l == nil {
		return true
	}
	for _, p := range l.peers {
		if c.hindrance(p) != "" || p.witness.Full() {
			return false
		}
	}
	const bits = 64 // of Summary.Silent
	return len(l.peers) <= bits && l.change == nil && l.transfer.until == 0 && !c.blocked()
}

// SeesWrongClock reports whether [Core.Observations] has a skew, or a time that is ahead.
func (c *Core) SeesWrongClock() bool {
	if c.leading == nil {
		return false
	}
	agreed := c.agreedTime()
	for _, p := range c.leading.peers {
		if agreed.Skew(p.ID) != 0 {
			return true
		}
	}
	return agreed.OwnSkew() != 0 || agreed.LogAhead() != 0 && !c.o.Foreign
}

// Progress.

// SilentAfter is after how many election timeouts without an answer a follower counts as down.
const SilentAfter = 2

// Observations is the progress that a member has seen under its present leader.
type Observations struct {
	Apply   observe.Lag   // of this member's state machine, behind the commit index
	Writing time.Duration // for how long its oldest write has been in flight

	// Only a leader knows the rest.
	Commit    observe.Lag        // of the commit index, behind the log
	Peers     []PeerObservations // in the order of [Status].Peers
	Skew      time.Duration      // how far its own wall clock is ahead; 0: it is right
	TimeAhead time.Duration      // how far the time of entries is ahead of the clocks; 0: it is not
}

// PeerObservations is what a leader has seen of a follower since that was last silent.
type PeerObservations struct {
	Applied raft.Index  // 0: it reports none, and Apply and Forwards are unknown
	Log     observe.Lag // of its durable log, behind the leader's
	Apply   observe.Lag // of its state machine, behind the commit index
	// Entries works when the follower acknowledges more of the log, or a ping for all of it. Forwards
	// works when commands or a ping arrive from it.
	Entries, Forwards observe.Stream
	Skew              time.Duration // how far its wall clock is ahead; 0: it is right, or unknown
	Absent            bool          // a group in a Host sleeps without it
	HostStalled       bool          // the shards or the disk of its Host make no progress
	HostHasRoom       bool          // its Host says that the disk is not full
}

// isPing reports whether a batch only shows that the stream from its sender works.
func isPing(b *message.Propose) bool { return b.Sender == 0 && b.Seq == 0 && len(b.Commands) == 0 }

// observed returns what this leader has seen of a follower since that was last silent.
func (p *follower) observed(now time.Duration) *observe.Follower {
	if p.seen == nil {
		p.seen = observe.NewFollower(now)
	}
	return p.seen
}

func (c *Core) observedLog() observe.Log {
	return observe.Log{
		Last: c.tail.Last().Index, Commit: c.box.Commit(), Current: c.box.OwnTermCommitted(),
	}
}

// observeMessage is called after a message of the current term was handled.
func (c *Core) observeMessage(m *raft.Message) {
	if b, ok := m.Body.(*message.Heartbeat); ok && b.Round != 0 && m.From == c.leader {
		self := c.observer.In(c.term())
		self.Follow(c.now, c.applied, max(b.Commit, c.box.Commit()))
		if !c.detector.hostLive && c.understands(c.leader, envelope.Revision1) &&
			self.TakePing(c.now, c.o.ElectionTimeout) {
			c.send(c.leader, &message.Propose{})
		}
	}
	p := c.peer(m.From)
	if p == nil {
		return
	}
	switch b := m.Body.(type) {
	case *message.HeartbeatReply:
		if b.Round != 0 && b.Round == p.AnsweredRound {
			c.observeFollower(p)
		}
	case *message.AppendEntriesReply:
		if !b.Reject && b.Match == c.tail.Last().Index {
			p.observed(c.now).Acknowledged(c.now)
		}
	case *message.InstallSnapshotReply:
		p.observed(c.now).Installs(min(b.Last.Index, c.snapshot.Last.Index))
	case *message.Propose:
		p.observed(c.now).Forwarded(c.now)
	}
}

// observeFollower measures a follower that has answered a heartbeat.
func (c *Core) observeFollower(p *follower) {
	seen, last := p.observed(c.now), c.tail.Last()
	seen.Measure(c.now, &p.Progress, c.observedLog())
	idle := p.State == replicator.Replicate && p.Match == last.Index
	if !c.observeLink(p) && idle && seen.TakePing(c.now, c.o.ElectionTimeout) {
		c.send(p.ID, &message.AppendEntries{Prev: last, Commit: c.box.Commit()})
	}
}

// observeLink takes the pings between Hosts for those of a follower, and reports whether it did.
func (c *Core) observeLink(p *follower) bool {
	if c.o.Links == nil || p.seen == nil || !p.support.live {
		return false
	}
	link := c.o.Links.To(p.ID)
	p.seen.Forwarded(min(link.PingAt, c.now))
	if p.Match == c.tail.Last().Index {
		p.seen.Acknowledged(min(link.PingedAt, c.now))
	}
	return true
}

// observeSleep is called when a turn finds this member asleep. Nothing has lagged meanwhile.
func (c *Core) observeSleep() {
	c.observer.In(c.term()).Skip(c.now)
	for _, p := range c.peers() {
		if c.observeLink(p) {
			p.seen.Skip(c.now)
		}
	}
}

// observeLeadership measures the leader itself, and forgets what it saw of silent followers.
func (c *Core) observeLeadership() {
	if c.leading == nil {
		return
	}
	c.observer.In(c.term()).Lead(c.now, c.applied, c.observedLog())
	for _, p := range c.leading.peers {
		if c.now-p.LastReply >= SilentAfter*c.o.ElectionTimeout {
			p.seen = nil
		}
	}
}

// Observations returns the progress that this member has seen.
func (c *Core) Observations() Observations {
	var out Observations
	if len(c.writes) > 0 {
		out.Writing = c.now - c.writes[0].at
	}
	if c.leader != "" {
		out.Apply, out.Commit = c.observer.Lags(c.term())
	}
	if c.leading == nil {
		return out
	}
	out.Commit.CaughtUp = c.box.OwnTermCommitted()
	agreed := c.agreedTime()
	if out.Skew = agreed.OwnSkew(); !c.o.Foreign {
		out.TimeAhead = agreed.LogAhead()
	}
	for _, p := range c.peers() {
		seen := PeerObservations{Applied: p.Applied, Skew: agreed.Skew(p.ID)}
		if p.seen != nil {
			seen.Log, seen.Apply = p.seen.Lags()
			seen.Entries, seen.Forwards = p.seen.Streams(c.now)
		}
		if c.o.Links != nil {
			seen.Absent, seen.HostStalled = p.support.absent, c.o.Links.To(p.ID).Stalled
			seen.HostHasRoom = c.o.Links.To(p.ID).Up && !c.o.Links.To(p.ID).DiskFull
		}
		out.Peers = append(out.Peers, seen)
	}
	return out
}

// Sizes.

// Sizes counts what a member remembers of others and for them. Each count has a bound that depends
// neither on how long the member runs nor on what others send. The simulator checks that.
type Sizes struct {
	HeldMessages int // messages that are held until a write is durable
	Senders      int // while leading: members that have forwarded commands
	Addresses    int // that peers gave for themselves
	Handovers    int
	Leavers      int
	Fetches      int
}

// Sizes returns the present counts.
func (c *Core) Sizes() Sizes {
	s := Sizes{
		HeldMessages: len(c.heldMessages), Addresses: c.addresses.Len(), Handovers: len(c.handovers),
		Fetches: len(c.fetching),
	}
	if l := c.leading; l != nil {
		s.Senders, s.Leavers = l.forwarded.Sizes().Members, len(l.leavers)
	}
	return s
}
