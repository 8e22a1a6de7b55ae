package speed

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/raft"
)

// Options configure the comparison of the members' machines.
type Options struct {
	// Work returns the running totals of the state machine and of the disk. If it is nil, the member takes no part in surveys.
	Work func() (machine, disk Work)
	// Processor, if set, returns how much of the processor this process has used.
	Processor func() ProcessorUse
	// Patience is how long a part must look slow to be called slow.
	Patience time.Duration
	// KeepLeader makes this member ignore the verdicts when it decides who should lead.
	KeepLeader bool
	// NoWarning keeps the verdicts out of the health report.
	NoWarning bool
}

// period is the time between two surveys, and hurried is that time while a member looks slow.
func (o *Options) period() time.Duration  { return o.Patience / 5 }
func (o *Options) hurried() time.Duration { return o.Patience / 20 }

// seldom is the time between two surveys of a lightly loaded group in a Host.
func (o *Options) seldom() time.Duration { return 6 * o.Patience }

// Surveys is a member's part in the comparison of the machines. The zero value is ready.
type Surveys struct {
	// dueAt is when this member sends its next survey, or 0 if none is planned.
	dueAt time.Duration
	// considerAt is the earliest time at which a leader plans another survey.
	considerAt time.Duration
	// calls counts the commands and reads of this member's own callers.
	calls uint64
	// asked is the bit set of those voters that a follower shall survey.
	asked uint64
	// owed is how many more surveys a leader in a Host makes because of a sign of trouble, or of an old verdict.
	owed     int
	handover Handover
	// blamedUntil is the time until which an overload is put down to a leader's slow state machine.
	blamedUntil time.Duration
	// surveyed is nil until the first survey. It is separate because the steady state does not touch it.
	*surveyed
}

type surveyed struct {
	own   Own
	peers Peers
	// voters is the list of voters among which the usual round trip was measured.
	voters []raft.Peer
}

// CountCalls records commands or reads that this member's own callers have begun.
func (s *Surveys) CountCalls(n int) { s.calls += uint64(n) }

// Member is the member in which a [View] runs.
type Member interface {
	// Follower returns the follower with index i among those to which this member sends its log, and the recent peak of its
	// heartbeats' round trips. Past the last follower, the ID is "".
	Follower(i int) (id raft.PeerID, roundTrip time.Duration)
	// HasHeard reports whether a peer has sent a message recently.
	HasHeard(id raft.PeerID) bool
	// DiskFallsBehind reports whether so many commands wait for the disk, or for so long, that the leader may soon refuse others.
	DiskFallsBehind() bool
	// Read returns a reading in which only Writing, Excused and Tries are set. The previous reading has the given age.
	Read(age time.Duration) Reading
	// Jitter returns a random duration below d.
	Jitter(d time.Duration) time.Duration

	// Send sends a message in the current term.
	Send(to raft.PeerID, body raft.Body)
	// Measured reports that the leader has judged itself anew, and has surveyed its followers.
	Measured()
	// LeaderLeaves reports that the leader is handing over because it is slow.
	LeaderLeaves()
}

// View is a member's [Surveys] together with that member at one moment. It must not be stored. Its facts are copies. Only
// [Member.Measured] may change them, and nothing follows that call.
type View struct {
	*Surveys
	Options *Options
	Log     *raftlog.Log
	Member  Member

	Now time.Duration
	// Slack is how much longer than usual a reply may take under the current load.
	Slack time.Duration
	// ID is the member's own ID. Leader is the leader that the member knows, or "".
	ID, Leader raft.PeerID
	// IsHosted is set if the member runs in a Host, and IsWitness if it has no state machine.
	IsHosted, IsWitness bool
	// IsLeaving is set while the member hands over its leadership because it is slow.
	IsLeaving bool
}

func (v *View) leads() bool { return v.Leader == v.ID }

// followers yields each peer to which this member sends its log, with the round trip of its heartbeats.
func (v *View) followers(yield func(raft.PeerID, time.Duration) bool) {
	for i := 0; ; i++ {
		if id, roundTrip := v.Member.Follower(i); id == "" || !yield(id, roundTrip) {
			return
		}
	}
}
