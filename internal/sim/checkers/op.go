package checkers

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Fate is the outcome of an operation, as far as it is known.
type Fate uint8

// These are the states of a client operation.
const (
	// Open means that the member has not yet accepted or rejected the operation.
	Open Fate = iota
	// Placed means that a write was assigned its log index, or a read its read index, but the client has no result yet.
	Placed
	Acked       // the client has its result
	NotAppended // the write will never be committed, or the read was refused
	Unknown     // the write may or may not be committed
	// Fates is the number of Fate values.
	Fates
)

// Op is one write or read by a client. Its Serial field is a unique number, which serves as the request ID and, for a
// write, as the value written.
type Op struct {
	Serial uint64
	Member *Member
	// Life is the member's restart counter, Member.Life, at the start of the operation.
	Life  uint64
	Write bool
	// Stale is set for a read that may return an old state; see MayBeStale.
	Stale bool
	// Chunk is true if the write is not a plain command, but a chunk of a backup or a client session request.
	Chunk     bool
	Key       int
	Bytes     int // size of a write's command
	NoForward bool
	Forwarded bool
	// Retries is the value of core.Proposal.Retries.
	Retries bool
	// Ordered is the value of core.Proposal.Ordered.
	Ordered bool
	// ExpectTerm, if nonzero, is the only term in which the write may be appended.
	ExpectTerm raft.Term
	Start      time.Duration
	End        time.Duration
	// Floor is a lower bound for a read: the value that it returns must have been written at this log index or later.
	Floor raft.Index
	// Committed is the commit index when the operation began. A read index must not be lower.
	Committed raft.Index
	Fate      Fate
	// At is the index and term of a write's log entry. For a read, At.Index is the read index.
	At raft.LogID
	// Value is a read's result.
	Value uint64
	// Logged is the index at which the write was committed, or 0.
	Logged raft.Index
	// Lost is set if the write was acknowledged, but a forced recovery (ResetPeers) discarded it because no surviving
	// member had it.
	Lost bool
	// forwardedAt is when the member first forwarded the write.
	forwardedAt time.Duration
	// turn is the write's position among the proposals of its member.
	turn uint64
}

// Begin records the start of a client operation. It assigns o.Serial, and notes the oldest state that a read may
// return.
func (h *History) Begin(o *Op) {
	h.ops = append(h.ops, o)
	o.Serial, o.Life = uint64(len(h.ops)), o.Member.Life
	o.Floor, o.Committed = h.floor[o.Key], cmp.Or(h.beforeSkip, h.Commit())
}
