package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Status is a copy of what a member knows of itself and, while it leads, of the others.
type Status struct {
	Situation
	Vote              raft.PeerID
	Incarnation       uint64      // of this member's directory
	WasCurrent        bool        // since its start, the log has reached what a leader had committed
	ChecksUnknownPeer bool        // since it last heard a leader, a stranger has asked to lead it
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
	NoVote            []raft.PeerID       // voters whose votes don't count now, see incarnation.go
	Awaited           []raft.PeerID       // voters that the group's first election waits for
	// ConfigurationLost: Configuration may be outdated, see [Core.knowsConfiguration].
	ConfigurationLost bool
	// AwaitsAll: no majority will do without them, because too many of the others are blank.
	AwaitsAll       bool
	MismatchedPeers []raft.PeerID // peers of another group of the same name, see identity.go
	Refused         []Refused     // the first peers that asked for more than they may; shared
	Refusals        uint64        // how many messages were refused for that reason
	Removed         bool          // this member was removed from the group
	Blocked         error         // while leading: why it makes no progress; nil: it does
	CachedBytes     int           // of entries in memory
	DiskFull        bool          // this member's log has no room for commands
	Backlogged      bool          // the reason is not the disk, see backlog.go
	Asleep          bool          // see [Core.Asleep]
	LeaderLive      bool          // the beat vouches for the leader, so there is no timer

	GivenUp          bool        // it has stopped for good, see given_up.go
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
	Incarnation   uint64        // of the directory that it answers from; 0: not known
	NoVote        bool          // its vote does not count now
	LostLog       bool          // it lacks what it had acknowledged, and has not been told yet

	Snapshot      raft.SnapshotMeta // what it is installing, in state snapshot
	SnapshotBytes int64             // of it, received so far
	Hindrance     Hindrance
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
		GivenUp: c.givenUp(), RecoveredWithout: c.leftOutBy(),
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
		})
	}
	return s
}
