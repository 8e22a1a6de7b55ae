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
	// Released is a round of that leader's heartbeats. Leases that voters have promised with this
	// round or an earlier one no longer bind them.
	Released uint64
	Last     raft.LogID // the candidate's last entry (§5.4.1)
	Addr     string     // the candidate's address, which the voter may not know
	Origin   uint32     // of the candidate's configuration, see [raft.Configuration]
}

// RequestVoteReply answers [RequestVote]. Asked is the term of the request, because the reply to a
// pre-vote has the voter's term.
type RequestVoteReply struct {
	Pre     bool
	Granted bool
	// Removed: the candidate is not in the voter's newest committed configuration, which is newer than
	// the candidate's log.
	Removed bool
	// Blank: the voter has no data and may not found a group. In a first election its grant counts
	// only if every voter agrees.
	Blank bool
	Asked raft.Term
	Wall  uint64 // the voter's wall clock, see [raft.EncodeTime]; 0: it does not say

	Incarnation uint64 // of the voter, see [raft.Incarnation]
}

// AppendEntries sends entries to a follower (§5.3); without any it only asks whether the follower
// has Prev. The first entry follows Prev, and there are no gaps.
type AppendEntries struct {
	Prev    raft.LogID
	Commit  raft.Index // the leader's commit index
	Entries []raft.Entry
	Origin  uint32 // of the leader's configuration, see [raft.Configuration]
	// Probe is the number of a message that finds out where the logs agree; 0: this is not one. The
	// reply repeats it, so that the leader recognizes a late reply to an earlier probe.
	Probe uint32
}

// AppendEntriesReply answers [AppendEntries]. Without Reject, the follower's durable log agrees
// with the leader's up to Match. With Reject, the follower does not have Prev, and none of its
// entries after Hint can agree with the leader's log.
type AppendEntriesReply struct {
	Reject bool
	Match  raft.Index
	Prev   raft.Index // of the request
	Hint   raft.LogID
	Probe  uint32 // of the request

	Incarnation uint64 // of the follower, see [raft.Incarnation]
}

// Heartbeat prevents elections (§5.2), and confirms leadership for reads (thesis §6.4). Round
// increases with every broadcast: a reply proves that the sender was still the leader when it sent
// that round.
type Heartbeat struct {
	Round  uint64
	Commit raft.Index // at most what this follower was sent
	// Addr is the leader's address, if the follower has not replied for a while; else empty. A joining
	// member has no configuration that contains it.
	Addr   string
	Origin uint32 // of the leader's configuration, see [raft.Configuration]
	// Blocked: the leader can't commit or apply anything. Another member may start an election, and
	// voters don't refuse because they hear this leader. Leases promised up to this round no longer
	// bind them.
	Blocked bool
	// Lease asks the follower to vote for nobody else for that time; 0: it need not.
	Lease time.Duration
	// Pace says when to expect the next heartbeat; zero: the leader does not say.
	Pace Pace
	// Fresh is what the leader knows of a moment that the follower has named with Clock.
	Fresh Freshness
	// Acked is what the follower has acknowledged to this leader. Renew: it lacks that, so it must
	// give its directory a new incarnation.
	Acked   Acked
	Renew   bool
	Support Support
	// KeepFrom tells a witness the first entry that it must keep; 0: the receiver is not meant to be
	// a witness.
	KeepFrom raft.Index
}

// Pace is what a follower needs to judge the silence of its leader.
type Pace struct {
	Interval  time.Duration // between heartbeats
	RoundTrip time.Duration // the longest that this follower's replies have lately taken
	Lateness  time.Duration // the worst of recent heartbeats, this leader's or its predecessors'
}

// Acked is the last entry that a member has acknowledged from the directory with that incarnation;
// 0: none.
type Acked struct {
	Incarnation uint64
	Last        raft.LogID // the term is 0 if the leader no longer has it
}

// Freshness says that everything that was acknowledged before a moment is in the log up to Index.
// Clock is the moment as the receiver has described it in a [HeartbeatReply]; 0: none.
type Freshness struct {
	Clock uint64
	Index raft.Index
}

// HeartbeatReply answers [Heartbeat]. Received is the last index up to which the follower's log
// agrees with that of the leader, durable or not. It distinguishes a lost append from one that a
// slow disk delays. Match is the last durable index of these, in case the reply to an append was
// lost.
//
// DiskFull: the follower has hardly any space for more commands. NoRoom: it has rejected commands,
// and takes only entries of other kinds until there is space.
type HeartbeatReply struct {
	Round    uint64
	Received raft.Index
	Match    raft.Index
	DiskFull bool
	NoRoom   bool
	// Leased: the follower has promised the lease that the heartbeat asked for.
	Leased bool
	// Lacks: the follower was rolled back, because its log lacks what the heartbeat says that
	// it had acknowledged.
	Lacks bool
	// Clock tells the follower, and nobody else, when it sent this. See [Freshness].
	Clock uint64
	// Applied is the last entry that the follower has applied, and at least 1, which is never a
	// command. 0: it does not say.
	Applied raft.Index
	// Replaying: its state machine is far behind, so it should not lead yet.
	Replaying bool
	Wall      uint64 // the follower's wall clock, see [raft.EncodeTime]; 0: it does not say
	Support   Support
	Witness   WitnessLog

	Incarnation uint64 // of the follower, see [raft.Incarnation]
}

// WitnessLog is how many bytes of entries a witness keeps because a full voter lacks them, and how
// many it may keep. A full member has the zero value.
type WitnessLog struct{ Bytes, Limit int64 }

// Full reports whether a witness has reached its limit.
func (w WitnessLog) Full() bool { return w.Limit > 0 && w.Bytes >= w.Limit }

// ReadIndex asks the leader for a read index (thesis §6.4). Every request has its own ID.
type ReadIndex struct {
	ID    uint64
	Lease bool // a leader that has a lease need not ask a quorum

	// With these the request counts like a [HeartbeatReply] toward the quorum that confirms it. They
	// are 0 before revision 3.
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

// Propose forwards commands to the leader of Term. Without commands it asks what became of the
// batch with that number. The leader recognizes a repetition by Sender, which is random
// and new at each start of a member, and by Seq, which increases with each batch.
type Propose struct {
	Sender   uint64
	Seq      uint64
	Commands []Command
	// Unanswered is how many batches before this one the sender still waits for. They must be appended
	// first. It is always 0 in revision 0.
	Unanswered uint32
}

// Oldest returns the Seq of the oldest batch that the sender still waits for.
func (p *Propose) Oldest() uint64 { return p.Seq - uint64(p.Unanswered) }

// Command is one command on its way into the log.
type Command struct {
	Data       []byte
	ExpectTerm raft.Term // append it only in this term; 0: in any
	// Kind is that of the entry: [raft.EntryRestore] for a [RestoreChunk], [raft.EntrySession] for a
	// [Session], 0 for a command.
	Kind raft.EntryKind
}

// ProposeReply answers [Propose]. Command i is at At[i] of the leader's log. If that is zero it was
// refused, for the reason Refused[i].
type ProposeReply struct {
	Sender  uint64
	Seq     uint64
	At      []raft.LogID
	Refused []Refusal
}

// Refusal is the reason why a forwarded command was not appended, as a number on the wire.
type Refusal uint8

// The reasons. The numbers are part of the wire format.
const (
	RefusedNot      Refusal = 0 // the command was appended
	RefusedBusy     Refusal = 1
	RefusedTooLarge Refusal = 2
	RefusedTerm     Refusal = 3
	RefusedTransfer Refusal = 4
	RefusedCorrupt  Refusal = 5
	RefusedSender   Refusal = 6 // the sender is not allowed to propose it
	RefusedDiskFull Refusal = 7
	RefusedSchema   Refusal = 8 // earlier releases take it for RefusedTerm

	refusalsEnd = 9
)

// Err returns the error for the caller; nil for [RefusedNot].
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

// InstallSnapshotReply answers [InstallSnapshot], and reports the progress of the snapshot that
// covers the log up to Last. Done: it is durable, and so is the leader's log up to Match. Failed:
// it is no longer available, so the leader has to name another one.
type InstallSnapshotReply struct {
	Last   raft.LogID
	Bytes  int64 // installed so far
	Done   bool
	Failed bool
	Match  raft.Index
	// Working: the follower has worked on the snapshot since its last reply, whatever Bytes says.
	Working bool

	Incarnation uint64 // of the follower, see [raft.Incarnation]
}

// TimeoutNow transfers leadership to a follower that has the whole log: it starts an election at
// once (thesis §3.10). Leases promised up to heartbeat round Round are released.
type TimeoutNow struct{ Round uint64 }

// AskMembers asks a voter for the newest configuration. A member sends it when a peer that it does
// not know as a voter claims to lead, or asks for its vote. The voter answers if its configuration
// has a higher index than Newest; so with 0 it always does.
type AskMembers struct {
	Newest raft.Index
	Addr   string // the sender's address, which the voter may not know
}

// Members answers [AskMembers].
type Members struct {
	Configuration raft.Configuration
	Last          raft.LogID // of the sender's log; zero from an older release
	Led           bool       // the sender hears a leader or is one, and has an entry of that term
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
