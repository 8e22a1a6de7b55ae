package message

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// RequestVote asks for a vote (§5.2) or, with Pre, whether the receiver would vote for the
// candidate (thesis §9.6). Transfer means that the leader has asked the candidate to replace it, so
// a voter does not refuse because it still hears the leader (thesis §4.2.3).
type RequestVote struct {
	Pre      bool
	Transfer bool
	// Released is a heartbeat round of the leader that asked for the transfer. Voters are released from the lease
	// promises that they made in that round or earlier.
	Released uint64
	Last     raft.LogID // the candidate's last entry (§5.4.1)
	Addr     string     // the candidate's address, which the voter may not know
	Origin   uint32     // the origin of the candidate's configuration, see [raft.Configuration]
}

// RequestVoteReply answers [RequestVote]. Asked is the term of the request, because the reply to a
// pre-vote has the voter's term.
type RequestVoteReply struct {
	Pre     bool
	Granted bool
	// Removed means that the voter's newest committed configuration is newer than the candidate's log, and does not
	// contain the candidate.
	Removed bool
	// Blank means that the voter has no data, and may not bootstrap a group. In a group's first election its vote
	// counts only if all voters agree.
	Blank bool
	Asked raft.Term
	Wall  uint64 // the voter's wall clock (see [raft.EncodeTime]), or 0 if not reported

	Incarnation uint64 // identifies the voter's data directory, see [raft.Incarnation]
}

// AppendEntries sends entries to a follower (§5.3). Without entries it only asks whether the follower has Prev. The
// first entry follows Prev, and there are no gaps.
type AppendEntries struct {
	Prev    raft.LogID
	Commit  raft.Index // the leader's commit index
	Entries []raft.Entry
	Origin  uint32 // the origin of the leader's configuration, see [raft.Configuration]
	// Probe numbers the messages with which the leader searches for the point where the logs agree, and is 0 in other
	// messages. The reply echoes it, so that the leader recognizes a late reply to an earlier probe.
	Probe uint32
}

// AppendEntriesReply answers [AppendEntries]. Without Reject, the follower's durable log agrees
// with the leader's up to Match. With Reject, the follower does not have Prev, and none of its
// entries after Hint can agree with the leader's log.
type AppendEntriesReply struct {
	Reject bool
	Match  raft.Index
	Prev   raft.Index // echoes the index of the request's Prev
	Hint   raft.LogID
	Probe  uint32 // echoes the request's Probe

	Incarnation uint64 // identifies the follower's data directory, see [raft.Incarnation]
}

// Heartbeat prevents elections (§5.2), and confirms leadership for reads (thesis §6.4). Round
// increases with every broadcast: a reply proves that the sender was still the leader when it sent
// that round.
type Heartbeat struct {
	Round  uint64
	Commit raft.Index // the commit index, capped at the last entry sent to this follower
	// Addr is the leader's address. It is set only if the follower has not replied for a while, because a joining
	// member has no configuration in which to look it up.
	Addr   string
	Origin uint32 // the origin of the leader's configuration, see [raft.Configuration]
	// Blocked means that the leader can't commit or apply anything. Another member may then start an election, and
	// voters grant their votes although they hear from this leader. Their lease promises up to this round are released.
	Blocked bool
	// Lease, if not 0, asks the follower to promise that it will vote for nobody else for this long.
	Lease time.Duration
	// Pace announces when to expect the next heartbeat. It is zero if the leader makes no announcement.
	Pace Pace
	// Fresh answers the Clock of an earlier [HeartbeatReply], for reads with bounded staleness.
	Fresh Freshness
	// Acked is the last entry that the follower has acknowledged to this leader. Renew means that the follower has lost
	// that entry, and must choose a new incarnation for its data directory.
	Acked   Acked
	Renew   bool
	Support Support
	// KeepFrom tells a witness the first entry that it must keep. It is 0 if the leader does not regard the receiver as
	// a witness.
	KeepFrom raft.Index
	// WitnessRoom is sent to the full voters of a group that has a witness.
	WitnessRoom WitnessRoom
}

// Pace is the heartbeat timing that a leader announces, for the follower's failure detector.
type Pace struct {
	Interval  time.Duration // the time between two heartbeats
	RoundTrip time.Duration // the longest recent round trip to this follower
	Lateness  time.Duration // the worst delay of recent heartbeats, by this leader or its predecessors
}

// Acked is the last entry that a member has acknowledged from the data directory with the given incarnation. It is zero
// if there is no such entry.
type Acked struct {
	Incarnation uint64
	Last        raft.LogID // its term is 0 if the leader has compacted the entry
}

// Freshness says that all writes that were acknowledged before some moment are in the log up to Index. Clock is that
// moment, as the receiver has sent it in a [HeartbeatReply], or 0 if there is none.
type Freshness struct {
	Clock uint64
	Index raft.Index
}

// HeartbeatReply answers [Heartbeat]. Received is the last index up to which the follower's log matches the leader's,
// whether durable or not. It distinguishes a lost append from one that a slow disk delays. Match is the durable part of
// that, in case the reply to an append was lost.
//
// DiskFull means that the follower has hardly any space for more commands. NoRoom means that it has rejected commands,
// and accepts only other kinds of entries until there is space.
type HeartbeatReply struct {
	Round    uint64
	Received raft.Index
	Match    raft.Index
	DiskFull bool
	NoRoom   bool
	// Leased means that the follower has made the lease promise that the heartbeat asked for.
	Leased bool
	// Lacks means that the follower was rolled back: its log lacks the entry in the heartbeat's Acked field.
	Lacks bool
	// Clock is the time of this reply, in a form that only the follower can interpret. See [Freshness].
	Clock uint64
	// Applied is the last index that the follower has applied, or 0 if not reported. A follower that has applied
	// nothing reports 1, which is never the index of a command.
	Applied raft.Index
	// Replaying means that the follower's state machine is far behind its log, so it should not lead yet.
	Replaying bool
	Wall      uint64 // the follower's wall clock (see [raft.EncodeTime]), or 0 if not reported
	Support   Support
	Witness   WitnessLog

	Incarnation uint64 // identifies the follower's data directory, see [raft.Incarnation]
}

// WitnessLog is how many bytes of entries a witness keeps because a full voter lacks them, and how
// many it may keep. A full member has the zero value.
type WitnessLog struct{ Bytes, Limit int64 }

// Full reports whether a witness has reached its limit.
func (w WitnessLog) Full() bool { return w.Limit > 0 && w.Bytes >= w.Limit }

// WitnessRoom is a leader's view of how much the group can write before its witness reaches its limit. It is zero if
// no witness among the voters has reported to the leader.
type WitnessRoom struct {
	WitnessLog
	// Filling is set if so many full voters are down or behind that the witness has to keep every new entry.
	Filling bool
}

// Fits reports whether the witness could keep that many more bytes.
func (r WitnessRoom) Fits(bytes int64) bool { return r.Limit == 0 || bytes < r.Limit-r.Bytes }

// ReadIndex asks the leader for a read index (thesis §6.4). Every request has its own ID.
type ReadIndex struct {
	ID    uint64
	Lease bool // a leader that has a lease need not ask a quorum

	// Incarnation and Received let the request count like a [HeartbeatReply] toward the quorum that confirms the read.
	// They are 0 before protocol revision 3.
	Incarnation uint64
	Received    raft.Index
}

// ReadIndexReply answers [ReadIndex]. Refused means that the receiver can't serve it now: retry, or
// ask another member.
type ReadIndexReply struct {
	ID      uint64
	Index   raft.Index
	Refused bool
}

// Propose forwards a batch of commands to the leader of the message's term. Without commands it asks for the outcome of
// the batch Seq. The leader recognizes a duplicate by Sender, which is chosen at random each time a member starts, and
// by Seq, which increases with each batch.
type Propose struct {
	Sender   uint64
	Seq      uint64
	Commands []Command
	// Unanswered is the number of earlier batches that the sender still waits for. They must be appended first. It is
	// always 0 in protocol revision 0.
	Unanswered uint32
}

// Oldest returns the Seq of the oldest batch that the sender still waits for.
func (p *Propose) Oldest() uint64 { return p.Seq - uint64(p.Unanswered) }

// Command is one forwarded command.
type Command struct {
	Data       []byte
	ExpectTerm raft.Term // if not 0, the command may be appended only in this term
	// Kind is the kind of the entry: [raft.EntryRestore] for a [RestoreChunk], [raft.EntrySession] for a [Session], and
	// 0 for an ordinary command.
	Kind raft.EntryKind
}

// ProposeReply answers [Propose]. At[i] is the position of command i in the leader's log. If At[i] is zero, the command
// was rejected for the reason Refused[i].
type ProposeReply struct {
	Sender  uint64
	Seq     uint64
	At      []raft.LogID
	Refused []Refusal
}

// Refusal is the reason why a forwarded command was not appended, as a number on the wire.
type Refusal uint8

// The reasons for rejecting a command. The numbers are part of the wire format.
const (
	RefusedNot      Refusal = 0 // the command was appended
	RefusedBusy     Refusal = 1
	RefusedTooLarge Refusal = 2
	RefusedTerm     Refusal = 3
	RefusedTransfer Refusal = 4
	RefusedCorrupt  Refusal = 5
	RefusedSender   Refusal = 6 // the sender is not allowed to propose it
	RefusedDiskFull Refusal = 7
	RefusedSchema   Refusal = 8 // earlier releases decode this as RefusedTerm

	refusalsEnd = 9
)

// Err returns the error to report to the caller, or nil for [RefusedNot].
func (r Refusal) Err() error {
	switch r {
	case RefusedNot:
		return nil
	case RefusedBusy:
		return raft.ErrBusy
	case RefusedTooLarge:
		return raft.ErrTooLarge
	case RefusedTransfer:
		return raft.ErrTransferring
	case RefusedCorrupt:
		return raft.ErrCorrupt
	case RefusedSender:
		return raft.ErrNotAllowed
	case RefusedDiskFull:
		return raft.ErrDiskFull
	case RefusedSchema:
		return ErrCannotApply
	}
	return raft.ErrTermChanged
}

// RefusalOf is the inverse of [Refusal.Err]. It returns [RefusedBusy] for any other error.
func RefusalOf(err error) Refusal {
	for r := RefusedNot; r < refusalsEnd; r++ {
		if errors.Is(err, r.Err()) {
			return r
		}
	}
	return RefusedBusy
}

// InstallSnapshot names the snapshot that a follower has to install, because the leader no longer
// has the entries that it needs (§7). The follower requests the content by itself. The leader
// repeats the message with every heartbeat, until a reply says Done.
type InstallSnapshot struct{ Meta raft.SnapshotMeta }

// InstallSnapshotReply answers [InstallSnapshot], and reports the progress of the snapshot that ends at Last. Done
// means that the snapshot is durable, and so is the leader's log up to Match. Failed means that the snapshot is no
// longer available, so the leader has to announce another one.
type InstallSnapshotReply struct {
	Last   raft.LogID
	Bytes  int64 // the bytes installed so far
	Done   bool
	Failed bool
	Match  raft.Index
	// Working means that the follower has worked on the snapshot since its last reply, even if Bytes is unchanged.
	Working bool

	Incarnation uint64 // identifies the follower's data directory, see [raft.Incarnation]
}

// TimeoutNow transfers leadership to a follower that has the whole log, by making it start an election immediately
// (thesis §3.10). Lease promises up to the heartbeat round Round are released.
type TimeoutNow struct{ Round uint64 }

// AskMembers asks a voter for its newest configuration. A member sends it when a peer that it does not know as a voter
// claims to lead, or asks for its vote. The voter answers only if its configuration has a higher index than Newest, so
// a Newest of 0 always gets an answer.
type AskMembers struct {
	Newest raft.Index
	Addr   string // the sender's address, which the voter may not know
}

// Members answers [AskMembers].
type Members struct {
	Configuration raft.Configuration
	Last          raft.LogID // the sender's last entry; older releases send zero
	Led           bool       // the sender is or hears from a leader, and has an entry of the current term
}

// Bulk implements [raft.Body].
func (*RequestVote) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*RequestVoteReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*AppendEntries) Bulk() bool { return true }

// Bulk implements [raft.Body].
func (*AppendEntriesReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Heartbeat) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*HeartbeatReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*ReadIndex) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*ReadIndexReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Propose) Bulk() bool { return true }

// Bulk implements [raft.Body].
func (*ProposeReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*InstallSnapshot) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*InstallSnapshotReply) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*TimeoutNow) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*AskMembers) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Members) Bulk() bool { return false }
