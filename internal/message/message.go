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
	// Released is set in a leadership transfer, in which the old leader gives up its lease. Voters may ignore the
	// leases that they granted to that leader in heartbeat rounds up to this number.
	Released uint64
	Last     raft.LogID // the candidate's last entry (§5.4.1)
	Addr     string     // the candidate's address, which the voter may not know
	// Origin identifies the candidate's group by a checksum of its initial configuration. See [raft.Configuration].
	Origin uint32
}

// RequestVoteReply answers [RequestVote]. The field Asked echoes the request's term. It is needed to match a pre-vote
// reply to its request, because such a reply is sent with the voter's own term.
type RequestVoteReply struct {
	Pre     bool
	Granted bool
	// Removed means that the voter's newest committed configuration is newer than the candidate's log, and does not
	// contain the candidate.
	Removed bool
	// Blank means that the voter has no data, and is configured never to bootstrap a group. Its vote counts in a
	// group's first election only if that election is unanimous.
	Blank bool
	Asked raft.Term
	Wall  uint64 // the voter's wall clock (see [raft.EncodeTime]), or 0 if not reported

	// Incarnation is the random ID of the voter's data directory, which reveals a lost disk. See [raft.Incarnation].
	Incarnation uint64
}

// AppendEntries sends entries to a follower (§5.3). Without entries it only asks whether the follower has Prev. The
// first entry follows Prev, and there are no gaps.
type AppendEntries struct {
	Prev    raft.LogID
	Commit  raft.Index // the leader's commit index
	Entries []raft.Entry
	// Origin identifies the leader's group by a checksum of its initial configuration. See [raft.Configuration].
	Origin uint32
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

	// Incarnation is the random ID of the sender's data directory, which reveals a lost disk. See [raft.Incarnation].
	Incarnation uint64
}

// Heartbeat prevents elections (§5.2), and confirms leadership for reads (thesis §6.4). Round
// increases with every broadcast: a reply proves that the sender was still the leader when it sent
// that round.
type Heartbeat struct {
	Round  uint64
	Commit raft.Index // the commit index, capped at the last entry sent to this follower
	// Addr is the leader's address. It is set only if the follower has not replied for a while, because a joining
	// member has no configuration in which to look it up.
	Addr string
	// Origin identifies the leader's group by a checksum of its initial configuration. See [raft.Configuration].
	Origin uint32
	// Blocked means that the leader can't commit or apply anything. Followers may then elect another leader although
	// they still receive heartbeats. They may also ignore the leases that they granted up to this heartbeat round.
	Blocked bool
	// Lease, if not 0, asks the follower to promise that it will vote for nobody else for this long.
	Lease time.Duration
	// Pace announces when to expect the next heartbeat. It is zero if the leader makes no announcement.
	Pace Pace
	// Fresh lets the follower serve reads with bounded staleness. It echoes the timestamp of an earlier
	// [HeartbeatReply], with a log index that covers all writes acknowledged before that time.
	Fresh Freshness
	// Acked is the last entry that the follower has acknowledged to this leader, so that the follower can detect data
	// loss. Renew means that the follower has lost that entry, and must choose a new ID for its data directory (see
	// [raft.Incarnation]).
	Acked   Acked
	Renew   bool
	Support Support
	// KeepFrom is the first log index that a witness (a voter without a state machine) must not compact. It is 0 if the
	// leader does not regard the receiver as a witness.
	KeepFrom raft.Index
	// WitnessRoom is sent to the full voters of a group that has a witness.
	WitnessRoom WitnessRoom
}

// Pace is the heartbeat timing that a leader announces, for the follower's failure detector.
type Pace struct {
	Interval  time.Duration // the time between two heartbeats
	RoundTrip time.Duration // the longest recent round trip to this follower
	// Lateness is the longest time by which a recent heartbeat was late, under this leader or an earlier one.
	Lateness time.Duration
}

// Acked records the last entry that a member has acknowledged, and the ID of the data directory that the member had at
// the time. It is zero if the member has acknowledged nothing.
type Acked struct {
	Incarnation uint64
	// Last is the last acknowledged entry. Its term is 0 if the leader has compacted the entry.
	Last raft.LogID
}

// Freshness tells a follower that the log up to Index contains all writes that were acknowledged before the time Clock.
// Clock echoes a timestamp that the follower has sent in a [HeartbeatReply], or is 0 if there is none.
type Freshness struct {
	Clock uint64
	Index raft.Index
}

// HeartbeatReply answers [Heartbeat].
//
// Received is the index up to which the follower's log matches the leader's, including entries that are not synced yet.
// It lets the leader tell a lost append from a slow disk. Match covers only synced entries, and makes up for a lost
// [AppendEntriesReply].
//
// DiskFull means that the follower's disk is nearly full. NoRoom means that the follower has already rejected commands,
// and accepts only other kinds of entries until there is space.
type HeartbeatReply struct {
	Round    uint64
	Received raft.Index
	Match    raft.Index
	DiskFull bool
	NoRoom   bool
	// Leased means that the follower has made the lease promise that the heartbeat asked for.
	Leased bool
	// Lacks means that the follower has lost data: its log no longer has the entry that it acknowledged earlier,
	// according to Heartbeat.Acked.
	Lacks bool
	// Clock is the follower's timestamp for this reply. It is opaque to the leader, which echoes it in [Freshness] so
	// that the follower can bound the staleness of its reads.
	Clock uint64
	// Applied is the last index that the follower has applied, or 0 if not reported. A follower that has applied
	// nothing reports 1, which is never the index of a command.
	Applied raft.Index
	// Replaying means that the follower's state machine is far behind its log, so it should not lead yet.
	Replaying bool
	Wall      uint64 // the follower's wall clock (see [raft.EncodeTime]), or 0 if not reported
	Support   Support
	Witness   WitnessLog

	// Incarnation is the random ID of the sender's data directory, which reveals a lost disk. See [raft.Incarnation].
	Incarnation uint64
}

// WitnessLog reports the log usage of a witness, a voter without a state machine. Bytes is the size of the entries that
// it retains for voters that lag, and Limit is the most that it may retain. Other members report zero.
type WitnessLog struct{ Bytes, Limit int64 }

// Full reports whether the entries that the witness retains have reached their size limit.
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
	ID uint64
	// Lease allows a leader with a valid lease to answer without confirming its leadership with a quorum.
	Lease bool

	// Incarnation and Received are the same as in [HeartbeatReply]. With them, the leader can count the requesting
	// follower toward the read's quorum without sending it a heartbeat. Releases before protocol revision 3 send 0.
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

// Propose forwards a batch of commands from a follower to the leader of the message's term.
//
// Sender and Seq identify the batch, so that the leader can detect duplicates. Sender is chosen at random each time a
// member starts, and Seq increases with each batch. A Propose without commands asks for the outcome of an earlier
// batch.
type Propose struct {
	Sender   uint64
	Seq      uint64
	Commands []Command
	// Unanswered is the number of earlier batches of commands for which the sender still awaits a reply. The leader
	// must append those batches before this one. Old releases (protocol revision 0) always send 0.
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
	// RefusedSender means that the forwarding member is not allowed to propose the command.
	RefusedSender   Refusal = 6
	RefusedDiskFull Refusal = 7
	// RefusedSchema means that some member's program could not apply the command. Earlier releases don't know this
	// value, and treat it as RefusedTerm.
	RefusedSchema Refusal = 8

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

// InstallSnapshotReply answers [InstallSnapshot] with the follower's progress. Last identifies the snapshot by its last
// entry.
//
// Done means that the follower has stored the snapshot durably, and matches the leader's log durably up to Match.
// Failed means that the snapshot can no longer be fetched, so the leader has to offer another one.
type InstallSnapshotReply struct {
	Last raft.LogID
	// Bytes is how much of the snapshot the follower has received so far.
	Bytes  int64
	Done   bool
	Failed bool
	Match  raft.Index
	// Working means that the snapshot installation has made progress since the last reply, even if no more bytes were
	// received. It keeps the leader from regarding the follower as stuck.
	Working bool

	// Incarnation is the random ID of the sender's data directory, which reveals a lost disk. See [raft.Incarnation].
	Incarnation uint64
}

// TimeoutNow transfers leadership to a follower that has the whole log, by making it start an election immediately
// (thesis §3.10). The leader gives up its lease: voters may ignore the leases that they granted in heartbeat rounds up
// to Round.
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
	// Led means that the sender sees a working leader: the sender is the leader or has recently heard from it, and the
	// sender's log has an entry of the current term.
	Led bool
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
