package message

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Survey tells a peer how fast the sender's machine is, and measures the round trip to that peer. See package speed.
type Survey struct {
	// Reply is set in the answer to a Survey. An answer has only the fields Stamp, Speed and Calls.
	Reply bool
	// Stamp is when the request was due, on the requester's clock. The answer echoes it.
	Stamp time.Duration
	Speed Speed
	// Yours is what the receiver has last reported. A receiver that has restarted continues from there.
	Yours Speed
	// Voters is set by a leader. It is a bit set of the voters that the receiver shall survey in turn, by their positions in
	// the configuration with the index Configuration.
	Voters        uint64
	Configuration raft.Index
	// Calls is how many commands and reads the sender's own callers have lately begun in a minute.
	Calls uint64
	// Leaving is set by a slow leader that is handing over. The receiver keeps its commands for the next leader.
	Leaving bool
}

// Bulk implements [raft.Body].
func (*Survey) Bulk() bool { return false }

// Speed has a member's figures for its round trips, its state machine and its disk, in that order.
type Speed [3]Figure

// Figure says how fast one part of a machine is. It is zero until the part has been measured.
type Figure struct {
	// Delay is the time for a round trip to a majority, for applying a batch of entries, or for a write to the log.
	Delay time.Duration
	// Cost is the time for an amount of work that is the same on all members: a round trip, an entry, or a small write.
	Cost time.Duration
	// Fixed is the part of a state machine's Delay that is known not to depend on the size of the batch. For links, it is the part
	// that is known to be due to the distance, or to other members.
	Fixed time.Duration
	// Busy is how much of each second the state machine or the disk has worked.
	Busy time.Duration
	// Index is how far the state machine or the disk had got when it was measured.
	Index raft.Index
	// Usual is the round trip at the member's best times.
	Usual time.Duration

	// Slow is the member's verdict on the part. Doubted is set if the latest figures contradict that verdict.
	Slow, Doubted bool
	// Was is the last Delay that counted as slow, and Beside is the Delay of the fastest other voter at that time. For a state
	// machine, both are a Cost.
	Was, Beside time.Duration
}
