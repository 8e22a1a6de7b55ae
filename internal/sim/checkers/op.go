package checkers

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Fate is the outcome of an operation, as far as it is known.
type Fate uint8

// The fates.
const (
	Open        Fate = iota // the core has not answered yet
	Placed                  // a write has its log index; a read has its read index
	Acked                   // the client has its result
	NotAppended             // the write will never be committed, or the read was refused
	Unknown                 // the write may or may not be committed
	Fates                   // the number of fates
)

// Op is one write or read of a client. Its serial is the id by which the core knows it, and the
// value that a write writes.
type Op struct {
	Serial     uint64
	Member     *Member
	Life       uint64 // of the member
	Write      bool
	Stale      bool // a read whose state may be old, see MayBeStale
	Chunk      bool // a write that carries a chunk of a backup, not a command
	Key        int
	Bytes      int // of a write's command
	NoForward  bool
	Forwarded  bool
	ExpectTerm raft.Term // 0: any
	Start      time.Duration
	End        time.Duration
	Floor      raft.Index // the value read must have been written here or later
	Committed  raft.Index // the commit index when the operation began: a read index may not be lower
	Fate       Fate
	At         raft.LogID // of the write's entry; for a read only the read index
	Value      uint64     // a read's answer
	Logged     raft.Index // where the write was committed; 0: not committed
	Lost       bool       // it was acknowledged, and then lost together with a majority
	turn       uint64     // among the writes of its member
}

// Begin numbers an operation that a client begins now.
func (h *History) Begin(o *Op) {
	h.ops = append(h.ops, o)
	o.Serial, o.Life = uint64(len(h.ops)), o.Member.Life
	o.Floor, o.Committed = h.floor[o.Key], h.Commit()
}
