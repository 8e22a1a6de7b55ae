package node

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"weak"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// Role is the part that a member currently plays in its group (§5.1).
type Role uint8

// These are the roles of a member. Learner is the role of a non-voting member, and also of a node that is not in the
// configuration at all.
const (
	Follower     Role = iota
	PreCandidate      // asks the voters whether it could win an election
	Candidate         // campaigns in an election
	Leader
	Learner
)

// String returns the role in lower case, such as "leader".
func (r Role) String() string {
	return [...]string{"follower", "precandidate", "candidate", "leader", "learner"}[min(r, Learner)]
}

// Status is what a member knows about itself and its group at one moment. Each call of
// [Node.Status] returns a deep copy, which the caller may change.
type Status struct {
	ID      raft.PeerID
	Cluster string
	Group   raft.GroupID
	Role    Role
	Term    raft.Term
	// Leader is the leader of Term. It is zero while no leader is known.
	Leader raft.Peer
	// NoLeaderFor is how long this member has known no leader. The logger reports why, and so do the errors of calls
	// that wait for a leader.
	NoLeaderFor time.Duration
	// Sleeping is set if the group is quiescent: it is idle and all its members run in a [Host], so it sends no
	// heartbeats. Any command or linearizable read wakes it without delay. Status and Health stay current without
	// waking it.
	Sleeping bool
	// LeaderContact is when this member last heard from another member that was the leader, or zero if it has not since
	// it started. That leader may already have been replaced, so use [MaxStale] to bound staleness.
	LeaderContact time.Time
	// LeaderCommit is the highest commit index that Leader has announced, and at least Commit. It is higher than Last
	// while this member catches up from the log.
	LeaderCommit raft.Index

	First   raft.Index // the oldest entry in the log; Last+1 if the log is empty
	Last    raft.Index // the newest entry in the log
	Durable raft.Index // the newest entry that is on this member's disk
	Commit  raft.Index // the newest entry known to be committed
	Applied raft.Index // the newest entry that the state machine has applied
	// LastTerm is the term of the newest entry, even if a snapshot has replaced that entry.
	LastTerm raft.Term

	// Configuration is the newest configuration in this member's log, committed or not (§6).
	Configuration raft.Configuration
	// Peers describes the other members. It is empty unless this member is the leader.
	Peers []PeerStatus
	// PendingChange is the membership change in progress, or nil if there is none. It is set only on the leader.
	PendingChange *PendingChange
	// TransferTarget is the voter that this leader is handing leadership to. It is empty if there is
	// no transfer, or while the leader is still choosing the voter.
	TransferTarget raft.PeerID

	Snapshot       raft.SnapshotMeta // the newest snapshot on this member, if any
	TakingSnapshot bool              // a snapshot is being taken
	Installing     raft.SnapshotMeta // the snapshot being copied from another member, if any
	// InstallingBytes is how much of the incoming snapshot has been received.
	InstallingBytes int64

	// PendingBytes is the size of the commands that this member has accepted and not yet completed, including 33 bytes
	// of framing for each. [Options].MaxPendingBytes limits it.
	PendingBytes int64
	// LeaseLeft is the remaining time of this leader's lease, during which no other member can become leader. It is 0
	// if this member has no lease, or does not use leases; see [Options].LeaseReads.
	LeaseLeft time.Duration
	// LeaseMisses counts reads with Mode([Lease]) that had to ask other members.
	LeaseMisses uint64
	// PendingReads counts the calls of Read, Query and WaitApplied that are waiting.
	PendingReads int
	// DroppedMessages counts messages that were dropped because this member had too many to process.
	// Raft sends them again; a number that keeps growing means overload.
	DroppedMessages uint64
	// RefusedRequests counts messages and requests from unauthorized senders, such as removed members. The first
	// refusal of each kind is logged with its sender.
	RefusedRequests uint64

	// Blocked is why this leader can't commit or apply anything although a quorum follows it. It is nil normally. A
	// blocked leader steps down as soon as another voter could win an election. Reads still work.
	Blocked error
	// DiskFull is set if this member's disk has no space for new commands, which fail with [raft.ErrDiskFull]. A leader
	// transfers leadership to a member with free space. Votes and reads still work. Commands are accepted again once
	// there is space.
	DiskFull bool
	// LacksState is set if this member has lost a part of its state, because its newest snapshot was damaged. It votes
	// and replicates, but serves no reads and accepts no commands until it has installed a snapshot from another
	// member, which happens automatically.
	LacksState bool
	// Removed is set if this member was removed from the group. It can be stopped, or added again. Until then, calls
	// that need the group fail with [raft.ErrRemoved].
	Removed bool
	// NoVote lists the voters whose vote does not count at present, because they have lost their log,
	// or a part of it, and may have forgotten whom they voted for. The leader brings them up to date
	// and then gives them their vote back. If there is no leader, start another voter that still has
	// its log.
	NoVote []raft.PeerID
	// AwaitedVoters lists the voters that the first election of a new group is waiting for, see
	// [Options].Peers.
	AwaitedVoters []raft.PeerID
	// MismatchedPeers lists the peers that have sent messages recently, but belong to another group of the same name:
	// one side was bootstrapped again, imported from a backup, or started with different initial peers. The two sides
	// ignore each other, and keep their data. Start the wrong side with empty directories.
	MismatchedPeers []raft.PeerID

	// WitnessBytes is the size of the entries that the group's witness (a voter without a state machine) retains for a
	// voter that lags. When it reaches WitnessLimit, the group rejects commands; see [Options].Witness. Both fields are
	// set only on the witness and on the leader.
	WitnessBytes, WitnessLimit int64

	// CertificateExpires is set if the certificate with which the transport identifies this member expires soon: three
	// quarters of its lifetime have passed. Renew it, because peers refuse an expired one. The field is zero before
	// that point, or if the transport does not report the expiry.
	CertificateExpires time.Time

	// Fault is why the member failed. It is nil while the member runs, and after Stop.
	Fault error
}

// PendingChange is a membership change in progress.
type PendingChange struct {
	Target raft.Configuration // the membership after the change
	// CatchingUp lists the future voters that are still catching up with the log. Once all have caught up, the leader
	// appends the new configuration, and the list becomes empty.
	CatchingUp []raft.PeerID
}

// PeerState is how a leader replicates to another member.
type PeerState string

// These are the states of a leader's replication to a peer.
const (
	StateProbe     PeerState = "probe"     // searching for the point where the peer's log matches the leader's
	StateReplicate PeerState = "replicate" // sending entries as they come: the normal state
	StateSnapshot  PeerState = "snapshot"  // installing a snapshot, because the peer needs compacted entries
)

// PeerStatus is what a leader knows about another member.
type PeerStatus struct {
	ID            raft.PeerID
	State         PeerState
	Match         raft.Index // the newest entry known to be on the peer's disk
	Applied       raft.Index // the newest entry that the peer has applied, or 0 if not reported
	Next          raft.Index // the next entry to send
	Inflight      int        // messages with entries that were sent and not answered
	InflightBytes int        // the size of the entries in the Inflight messages
	// Installing is the snapshot that the peer is copying in StateSnapshot, and InstallingBytes is how much of it the
	// peer has received.
	Installing      raft.SnapshotMeta
	InstallingBytes int64
	// LastHeard is the time since the last message from the peer.
	LastHeard time.Duration
	// Unreachable is the error from connecting to the peer, if the transport reports one.
	Unreachable error
	DiskFull    bool // the peer's disk has no space for new commands
	NoVote      bool // the peer's vote does not count at present, see [Status].NoVote
}

// String returns the status in one line: role, term, leader and indexes, and then whatever is out
// of the ordinary. The peers are not in it, see [PeerStatus.String].
func (s Status) String() string {
	leader := string(s.Leader.ID)
	if leader == "" {
		leader = "none"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %v term=%d leader=%s log=%d..%d durable=%d commit=%d applied=%d",
		s.ID, s.Role, s.Term, leader, s.First, s.Last, s.Durable, s.Commit,
		s.Applied)
	add := func(shown bool, format string, args ...any) {
		if shown {
			fmt.Fprintf(&b, " "+format, args...)
		}
	}
	add(s.NoLeaderFor > time.Second, "no-leader-for=%v", s.NoLeaderFor.Round(time.Second))
	add(s.Group != defaultGroup, "group=%s", s.Group)
	add(s.Snapshot.Last.Index > 0, "snapshot=%d", s.Snapshot.Last.Index)
	add(s.Configuration.IsWitness(s.ID), "witness")
	add(s.WitnessBytes > 0, "witness-keeps=%dB", s.WitnessBytes)
	add(s.Sleeping, "sleeping")
	add(s.TakingSnapshot, "taking-snapshot")
	add(s.Installing.Last.Index > 0, "installing=%d(%d/%d bytes)",
		s.Installing.Last.Index, s.InstallingBytes, s.Installing.Bytes)
	add(s.PendingBytes > 0, "pending=%dB", s.PendingBytes)
	add(s.PendingReads > 0, "reads=%d", s.PendingReads)
	add(s.LeaseLeft > 0, "lease=%v", s.LeaseLeft.Round(time.Millisecond))
	if c := s.PendingChange; c != nil {
		add(true, "changing-to=%q", c.Target)
		add(len(c.CatchingUp) > 0, "catching-up=%v", c.CatchingUp)
	}
	add(s.TransferTarget != "", "transfer-to=%s", s.TransferTarget)
	add(s.DiskFull, "disk-full")
	add(s.LacksState, "lacks-state")
	add(s.Removed, "removed")
	add(len(s.NoVote) > 0, "no-vote=%v", s.NoVote)
	add(len(s.AwaitedVoters) > 0, "awaited=%v", s.AwaitedVoters)
	add(len(s.MismatchedPeers) > 0, "mismatched=%v", s.MismatchedPeers)
	add(s.Blocked != nil, "blocked=%q", fmt.Sprint(s.Blocked))
	add(!s.CertificateExpires.IsZero(), "certificate-expires=%v", s.CertificateExpires)
	add(s.Fault != nil, "fault=%q", fmt.Sprint(s.Fault))
	return b.String()
}

// String returns the peer's progress in one line.
func (p PeerStatus) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s match=%d next=%d", p.ID, p.State, p.Match, p.Next)
	if p.Inflight > 0 {
		fmt.Fprintf(&b, " inflight=%d(%d bytes)", p.Inflight, p.InflightBytes)
	}
	if p.State == StateSnapshot {
		fmt.Fprintf(&b, " installing=%d(%d/%d bytes)",
			p.Installing.Last.Index, p.InstallingBytes, p.Installing.Bytes)
	}
	fmt.Fprintf(&b, " heard=%v", p.LastHeard.Round(time.Millisecond))
	for _, mark := range []struct {
		shown bool
		text  string
	}{{p.DiskFull, " disk-full"}, {p.NoVote, " no-vote"}} {
		if mark.shown {
			b.WriteString(mark.text)
		}
	}
	if p.Unreachable != nil {
		fmt.Fprintf(&b, " unreachable=%q", fmt.Sprint(p.Unreachable))
	}
	return b.String()
}

// Status returns what this member knows about itself and its group. It waits for no disk, peer or state machine, and is
// cheap enough for every request.
//
// The status may be a few milliseconds old. However, Applied, Commit and Last cover every result that this member has
// returned to the caller, and Configuration is at least as new as the state machine's. In a call from the state machine,
// Commit and Last cover the entry being applied.
//
// If many groups of a [Host] are unhealthy, details such as Peers may lag by up to ElectionTimeout/2. The role, leader,
// members and commit index stay current.
func (n *Node) Status() Status {
	s := n.replica.Status()
	status := n.statusOf(&s)
	status.unshare()
	return status
}

// unshare replaces all that s shares with the member, and with other callers, by copies.
func (s *Status) unshare() {
	s.Configuration = s.Configuration.Clone()
	s.Snapshot.Configuration = s.Snapshot.Configuration.Clone()
	s.Installing.Configuration = s.Installing.Configuration.Clone()
	s.NoVote, s.AwaitedVoters = slices.Clone(s.NoVote), slices.Clone(s.AwaitedVoters)
	s.MismatchedPeers, s.Peers = slices.Clone(s.MismatchedPeers), slices.Clone(s.Peers)
	for i := range s.Peers {
		c := &s.Peers[i].Installing.Configuration
		*c = c.Clone()
	}
	if c := s.PendingChange; c != nil {
		s.PendingChange = &PendingChange{Target: c.Target.Clone(), CatchingUp: slices.Clone(c.CatchingUp)}
	}
}

// translation caches Status.Peers and Status.PendingChange until the replica publishes a new status.
type translation struct {
	view   weak.Pointer[replica.View] // weak, so that the cache does not keep an outdated view alive
	peers  []PeerStatus
	change *PendingChange
}

// statusOf converts the replica's status into the public Status. The result shares memory with the member; see Status.unshare.
func (n *Node) statusOf(from *replica.Status) Status {
	v := from.View
	s := Status{
		ID: n.opts.ID, Cluster: n.opts.Cluster, Group: n.opts.Group, Role: Role(v.Role), Term: v.Term,
		Leader: v.Leader, NoLeaderFor: from.NoLeaderFor, Sleeping: v.Asleep,
		LeaderContact: from.LeaderContact, LeaderCommit: from.LeaderCommit,
		First: v.First, Last: from.Last, Durable: from.Durable, Commit: from.Commit,
		Applied: from.Applied, LastTerm: v.Last.Term,
		Configuration: v.Configuration, TransferTarget: v.Transferring,
		Snapshot: v.Snapshot, TakingSnapshot: from.TakingSnapshot,
		Installing: v.Installing, InstallingBytes: v.InstalledBytes,
		PendingBytes: from.PendingBytes, PendingReads: from.PendingReads,
		LeaseLeft: from.LeaseLeft, LeaseMisses: from.LeaseMisses,
		DroppedMessages: from.DroppedMessages, RefusedRequests: v.Refusals + n.refused.total(),
		Blocked: v.Blocked, DiskFull: v.DiskFull, LacksState: v.LacksState, Removed: v.Removed,
		NoVote: v.NoVote, AwaitedVoters: v.Awaited, MismatchedPeers: v.MismatchedPeers,
		CertificateExpires: from.CertificateExpires, Fault: v.Fault,
	}
	_, kept := health.WitnessLog(s.ID, v.Status)
	s.WitnessBytes, s.WitnessLimit = kept.Bytes, kept.Limit
	switch {
	// Bypass the cached list of peers, because each peer's LastHeard changes from call to call.
	case from.LastHeard != nil:
		s.Peers, s.PendingChange = peersOf(v), pendingChangeOf(v)
		for i, since := range from.LastHeard {
			s.Peers[i].LastHeard = since
		}
	case len(v.Peers) > 0 || v.Changing != nil:
		t := n.translated.Load()
		if t == nil || t.view.Value() != v {
			t = &translation{weak.Make(v), peersOf(v), pendingChangeOf(v)}
			n.translated.Store(t)
		}
		s.Peers, s.PendingChange = t.peers, t.change
	}
	return s
}

func peersOf(v *replica.View) (peers []PeerStatus) {
	peers = slices.Grow(peers, len(v.Peers))
	for i := range v.Peers {
		p := &v.Peers[i]
		peers = append(peers, PeerStatus{
			ID: p.ID, State: PeerState(p.State), Match: p.Match, Applied: v.Seen.Peers[i].Applied,
			Next: p.Next, Inflight: p.Inflight, InflightBytes: p.InflightBytes, LastHeard: p.LastHeard,
			Unreachable: v.Unreachable(i), Installing: p.Snapshot, InstallingBytes: p.SnapshotBytes,
			DiskFull: p.DiskFull, NoVote: p.NoVote,
		})
	}
	return peers
}

func pendingChangeOf(v *replica.View) *PendingChange {
	if v.Changing == nil {
		return nil
	}
	return &PendingChange{Target: *v.Changing, CatchingUp: v.CatchingUp()}
}
