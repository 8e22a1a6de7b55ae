package record

import (
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// note is one event in a run's trace. Its values are formatted only on demand, because few events are ever printed.
type note struct {
	at     time.Duration
	member int
	group  raft.GroupID
	what   string
	nums   [6]uint64
	count  int
}

const traceKept = 60

// Trace keeps the last events of a run and a hash of all of them. Two runs with the same hash were
// the same.
type Trace struct {
	ring [traceKept]note
	n    int
	Hash uint64
	Log  func(string)
}

// Note adds an event to the trace, and updates the trace's hash.
func (t *Trace) Note(at time.Duration, member int, what string, nums ...uint64) {
	t.NoteIn("", at, member, what, nums...)
}

// NoteIn is like [Trace.Note], but labels the event with its Raft group.
func (t *Trace) NoteIn(
	group raft.GroupID, at time.Duration, member int, what string, nums ...uint64,
) {
	x := note{at: at, group: group, member: member, what: what, count: len(nums)}
	copy(x.nums[:], nums)
	h := checkers.Mix(t.Hash ^ uint64(at))
	h = checkers.Mix(h ^ uint64(member)<<32 ^ uint64(len(what))<<40)
	for i := range len(what) {
		h = (h ^ uint64(what[i])) * 0x100000001b3
	}
	for _, v := range nums {
		h = checkers.Mix(h ^ v)
	}
	t.Hash = h
	t.ring[t.n%traceKept] = x
	t.n++
	if t.Log != nil {
		t.Log(x.String())
	}
}

// HashMessage adds an encoded message to the trace's hash. An event has only the main fields of its message, so the hash
// would otherwise miss a change of the other fields.
func (t *Trace) HashMessage(data []byte) {
	// Don't use raft.Checksum: a message contains that checksum, so all messages of one length would get the same value.
	t.Hash = checkers.Mix(t.Hash ^ uint64(len(data))<<32 ^ uint64(crc32.ChecksumIEEE(data)))
}

// String returns the event as one line.
func (x *note) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%12.6f m%d%s %-22s", x.at.Seconds(), x.member, x.group, x.what)
	for _, v := range x.nums[:x.count] {
		fmt.Fprintf(&b, " %d", v)
	}
	return b.String()
}

// Last returns the last events, oldest first.
func (t *Trace) Last() []string {
	var lines []string
	for i := max(0, t.n-traceKept); i < t.n; i++ {
		lines = append(lines, t.ring[i%traceKept].String())
	}
	return lines
}

// Describe summarizes a message for the trace. It returns a short name for the message's type, and a list of numbers:
// the peer, the term, and the main fields of the body.
func Describe(m *raft.Message, peer int) (string, []uint64) {
	n := []uint64{uint64(peer), uint64(m.Term)}
	switch b := m.Body.(type) {
	case *message.RequestVote:
		return pre("vote?", b.Pre), append(n, uint64(b.Last.Term), uint64(b.Last.Index))
	case *message.RequestVoteReply:
		return pre("vote!", b.Pre), append(n, uint64(b.Asked), Bit(b.Granted))
	case *message.AppendEntries:
		return "append?", append(n, uint64(b.Prev.Term), uint64(b.Prev.Index), uint64(len(b.Entries)),
			uint64(b.Commit))
	case *message.AppendEntriesReply:
		return "append!", append(n, Bit(!b.Reject), uint64(b.Match), uint64(b.Prev), uint64(b.Hint.Index))
	case *message.Relay:
		return "relay?", append(n, uint64(b.Prev.Term), uint64(b.Prev.Index), uint64(len(b.Entries)))
	case *message.RelayReply:
		return "relay!", append(n, uint64(b.Stored), uint64(b.Lacked))
	case *message.Heartbeat:
		return "beat?", append(n, b.Round, uint64(b.Commit))
	case *message.HeartbeatReply:
		return "beat!", append(n, b.Round, uint64(b.Received))
	case *message.InstallSnapshot:
		return "install?", append(n, uint64(b.Meta.Last.Term), uint64(b.Meta.Last.Index))
	case *message.InstallSnapshotReply:
		return "install!", append(n, uint64(b.Last.Index), uint64(b.Bytes), Bit(b.Done)+2*Bit(b.Failed),
			uint64(b.Match))
	case *message.AskMembers:
		return "members?", append(n, uint64(b.Newest))
	case *message.Members:
		return "members!", append(n, uint64(b.Configuration.Index))
	case *message.ReadIndex:
		return "read?", append(n, b.ID)
	case *message.ReadIndexReply:
		return "read!", append(n, b.ID, uint64(b.Index), Bit(b.Refused))
	case *message.Propose:
		return "propose?", append(n, b.Seq, uint64(len(b.Commands)))
	case *message.ProposeReply:
		return "propose!", append(n, b.Seq, uint64(len(b.At)))
	}
	return "message", n
}

func pre(s string, yes bool) string {
	if yes {
		return "pre-" + s
	}
	return s
}

// Bit returns 1 for true and 0 for false.
func Bit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
