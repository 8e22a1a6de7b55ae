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
	Vote raft.PeerID
	// Incarnation identifies this member's data directory.
	Incarnation uint64
	// WasCurrent is set once the log has reached a leader's commit index since this member started.
	WasCurrent bool
	// ChecksUnknownPeer is set if an unknown peer has tried to lead since this member last heard from a leader.
	ChecksUnknownPeer bool
	// AcceptedUnknown is the last unknown peer that was accepted without confirmation.
	AcceptedUnknown raft.PeerID
	// Superseded is set if this member bootstrapped its group a second time, and then met the original group.
	Superseded bool
	// Relocated lists the members that answer at addresses other than the configured ones.
	Relocated []raft.Peer
	// RolledBack is set if, at any time since the start, the log lacked entries that this member had acknowledged.
	RolledBack bool
	First      raft.Index // first index of the log
	Last       raft.LogID
	Durable    raft.Index // last index that is on disk
	Committed  raft.Index
	// LeaderCommit is the highest commit index that the leader has sent, and at least Committed.
	LeaderCommit raft.Index
	// LeaderHeardAt is when this member last heard from another leader, or 0.
	LeaderHeardAt time.Duration
	Applied       raft.Index
	// Configuration is shared, and must not be modified.
	Configuration raft.Configuration
	// Snapshot is this member's newest snapshot.
	Snapshot raft.SnapshotMeta
	// Installing is the snapshot being received from the leader, or zero. InstalledBytes of it have arrived.
	Installing     raft.SnapshotMeta
	InstalledBytes int64
	// LacksState is set if the newest snapshot was damaged; see [Core.lacksState].
	LacksState bool
	// Peers lists, on a leader, every peer that receives the log.
	Peers []PeerStatus
	// PendingBytes is the size of the commands that are not yet durable and applied.
	PendingBytes int64
	PendingReads int
	// Changing is the target of this leader's membership change, or nil.
	Changing *raft.Configuration
	// Transferring is the target of this leader's transfer, or empty.
	Transferring raft.PeerID
	// NoVote lists the voters whose votes don't count now; see disk_identity.go.
	NoVote []raft.PeerID
	// Awaited lists the voters that the bootstrap election waits for.
	Awaited []raft.PeerID
	// ConfigurationLost is set if Configuration may be outdated; see [Core.knowsConfiguration].
	ConfigurationLost bool
	// AwaitsAll is set if the bootstrap election needs all of Awaited, because too many other voters have no data.
	AwaitsAll bool
	// MismatchedPeers lists the peers from another group of the same name; see group_identity.go.
	MismatchedPeers []raft.PeerID
	// Refused lists the first peers whose messages were refused. It must not be modified.
	Refused []Refused
	// Refusals counts all refused messages.
	Refusals uint64
	Removed  bool
	// Blocked is why this leader makes no progress, or nil.
	Blocked error
	// CachedBytes is the size of the entries in memory.
	CachedBytes int
	// DiskFull is set if the log has no space for commands.
	DiskFull bool
	// Backlogged is set if DiskFull is due to entries that can't be compacted, not to the disk; see full_disk.go.
	Backlogged bool
	Asleep     bool // see [Core.Asleep]
	// LeaderLive is set if the leader's Host is live, so that no election timer runs.
	LeaderLive bool

	// Witness is zero unless this member is a witness.
	Witness message.WitnessLog
	// Droppable is the last entry that a witness may discard.
	Droppable raft.Index
	// Checkpoint is the value that the host of a witness stores for the next start.
	Checkpoint WitnessCheckpoint
	// WitnessRoom is known to the leader, and to the full voters that follow a leader of protocol revision 4.
	WitnessRoom message.WitnessRoom

	// GivenUp is set if a forced recovery has stopped this member for good; see forced_recovery.go.
	GivenUp bool
	// RecoveredWithout is a voter that reports a forced recovery which excluded this member.
	RecoveredWithout raft.PeerID
}

// PeerStatus is what a leader knows of another member.
type PeerStatus struct {
	ID    raft.PeerID
	State string // "probe", "replicate" or "snapshot"
	// Match is the index up to which the peer's durable log matches the leader's.
	Match raft.Index
	// Next is the next index to send.
	Next raft.Index
	// Inflight counts the unanswered messages with entries, and InflightBytes is the size of those entries.
	Inflight      int
	InflightBytes int
	// LastHeard is the time since the peer's last reply.
	LastHeard time.Duration
	DiskFull  bool
	// Incarnation identifies the peer's data directory. It is 0 if unknown.
	Incarnation uint64
	// NoVote is set if the peer's vote does not count now.
	NoVote bool
	// LostLog is set if the peer lacks entries that it acknowledged, and has no new incarnation yet.
	LostLog bool

	// Snapshot is the snapshot that the peer is installing. SnapshotBytes of it have arrived.
	Snapshot      raft.SnapshotMeta
	SnapshotBytes int64
	Hindrance     Hindrance

	// Witness comes from the peer's last reply. It is zero unless the peer is a witness.
	Witness message.WitnessLog
	// Misfit is set if the peer is of the wrong kind or release. Hindrance has the details.
	Misfit bool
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
		Droppable: c.droppable, Checkpoint: c.checkpoint(), WitnessRoom: c.witnessRoom(),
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
			Snapshot: p.Installing, SnapshotBytes: p.InstalledBytes, Hindrance: c.catchUpBlocker(p),
			Witness: p.witness, Misfit: c.memberMismatch(p) != "",
		})
	}
	return s
}

// The summary, which tells whether a new status is worth building.

// Summary is the part of a [Status] whose changes must be reported, and takes no allocation to build. While it is
// stable and unchanged, only indexes, times and counts change in the status, so no event or log line is due.
type Summary struct {
	// Stable is set if there is a leader, and the other fields show everything that is wrong or in progress.
	// Otherwise all fields are zero.
	Stable bool

	Situation
	LeaderAddr    string
	Configuration raft.Index
	// Committed is set if the configuration is committed.
	Committed       bool
	Snapshot        raft.Index
	Refused         int
	AcceptedUnknown raft.PeerID
	RolledBack      bool
	// Silent and Absent have one bit for each of Status.Peers. Silent marks peers that have not replied for an
	// election timeout, and Absent marks peers that are down, without which the group may sleep.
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
		if c.catchUpBlocker(p) != "" || p.witness.Full() {
			return false
		}
	}
	const bits = 64 // the width of Summary.Silent
	return len(l.peers) <= bits && l.change == nil && l.transfer.until == 0 && !c.blocked()
}

// SeesWrongClock reports whether [Core.Observations] would show a clock skew, or entry timestamps in the future.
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

// Measuring progress for health checks.

// SilentAfter is the number of election timeouts without a reply after which a follower counts as down.
const SilentAfter = 2

// Observations is the progress that a member has seen under its present leader.
type Observations struct {
	// Apply is how far this member's state machine lags behind the commit index.
	Apply observe.Lag
	// Writing is how long the oldest write has been in flight.
	Writing time.Duration

	// The remaining fields are set only on a leader. Commit is how far the commit index lags behind the log.
	Commit observe.Lag
	Peers  []PeerObservations // in the same order as Status.Peers
	// Skew is how far this member's wall clock is ahead, or 0 if it is right.
	Skew time.Duration
	// TimeAhead is how far the entries' timestamps are ahead of the clocks, or 0.
	TimeAhead time.Duration
}

// PeerObservations is the progress that a leader has seen of a follower since the follower was last silent.
type PeerObservations struct {
	// Applied is 0 if the follower reports no applied index. Apply and Forwards are then unknown.
	Applied raft.Index
	// Log is how far the follower's durable log lags behind the leader's.
	Log observe.Lag
	// Apply is how far the follower's state machine lags behind the commit index.
	Apply observe.Lag
	// Entries and Forwards describe the streams to and from the follower. Entries counts as working when the follower
	// acknowledges new entries or a ping, and Forwards when commands or a ping arrive from the follower.
	Entries, Forwards observe.Stream
	// Skew is how far the follower's wall clock is ahead. It is 0 if the clock is right or unknown.
	Skew time.Duration
	// Absent is set if the follower is down, so that its group may sleep without it.
	Absent bool
	// HostStalled is set if the shards or the disk of the follower's Host make no progress.
	HostStalled bool
	// HostHasRoom is set if the follower's Host reports that its disk is not full.
	HostHasRoom bool
}

// isPing reports whether b is an empty batch that only tests the stream from its sender.
func isPing(b *message.Propose) bool { return b.Sender == 0 && b.Seq == 0 && len(b.Commands) == 0 }

// observed returns the follower's progress measurements, and starts new ones if there are none.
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

// observeMessage updates the progress measurements from a handled message of the current term, and sends a ping if
// one is due.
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
		if !b.Reject && (b.Match == c.tail.Last().Index || b.Match > b.Prev && c.hasVotingWitness()) {
			p.observed(c.now).Acknowledged(c.now)
		}
	case *message.InstallSnapshotReply:
		p.observed(c.now).Bypassed(min(b.Last.Index, c.snapshot.Last.Index))
	case *message.Propose:
		p.observed(c.now).Forwarded(c.now)
	}
}

// observeFollower measures a follower that has answered a heartbeat.
func (c *Core) observeFollower(p *follower) {
	seen, last := p.observed(c.now), c.tail.Last()
	if c.hasVotingWitness() {
		// The witness may have relayed the follower's entries, so only an AppendEntriesReply proves that this leader's
		// stream works.
		seen.Bypassed(p.Match)
	}
	seen.Measure(c.now, &p.Progress, c.observedLog())
	idle := p.State == replicator.Replicate && p.Match == last.Index
	if !c.observeLink(p) && idle && seen.TakePing(c.now, c.o.ElectionTimeout) {
		c.send(p.ID, &message.AppendEntries{Prev: last, Commit: c.box.Commit()})
	}
}

// observeLink counts the pings between two Hosts as pings to and from a follower, and reports whether it did.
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

// observeSleep is called when a turn finds this member asleep. It excludes the sleep from the lag measurements.
func (c *Core) observeSleep() {
	c.observer.In(c.term()).Skip(c.now)
	for _, p := range c.peers() {
		if c.observeLink(p) {
			p.seen.Skip(c.now)
		}
	}
}

// observeLeadership measures the leader's own progress, and discards its measurements of followers that have gone
// silent.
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

// Counting the records about peers.

// Sizes counts the records that a member keeps about or for its peers. Each count has a bound that depends neither on
// uptime nor on what peers send. The simulator checks those bounds.
type Sizes struct {
	HeldMessages int // messages that wait for a write to become durable
	Senders      int // members that have forwarded commands to this leader
	Addresses    int // addresses that peers gave for themselves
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
