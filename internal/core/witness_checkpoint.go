package core

import (
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// WitnessCheckpoint persists which entries a witness (a voter without a state machine) may discard. Without it, a
// witness that restarts while an ordinary voter is down must keep its whole log. The log could then reach its size
// limit, which stops writes.
//
// The caller saves [Status.Checkpoint] about once per election timeout, and passes it in [Options.Checkpoint] after a
// restart. Saving is asynchronous, because a stale checkpoint only keeps more entries.
type WitnessCheckpoint struct {
	// Incarnation is the random ID of the witness's data directory. A checkpoint from another directory is ignored.
	Incarnation uint64
	// Committed identifies a committed entry that is durable in the witness's log.
	Committed raft.LogID
	// Droppable is the last entry that the witness may discard. It is at most Committed.Index.
	Droppable raft.Index
}

// startCheckpoint returns the indexes that this witness saved before restarting. It returns zero if the log has since
// been replaced or overwritten, as in a recovery from a lost quorum.
func (c *Core) startCheckpoint() WitnessCheckpoint {
	k := c.o.Checkpoint
	if term, ok := c.log.TermAt(k.Committed.Index); !ok || term != k.Committed.Term ||
		!message.SameDataDir(c.log.Incarnation(), k.Incarnation) {
		return WitnessCheckpoint{}
	}
	return k
}

// knownCommit returns the witness's commit index, or the one that it saved before restarting if that is higher.
func (c *Core) knownCommit() raft.Index {
	return max(c.log.Commit(), c.startCheckpoint().Committed.Index)
}

// knownDroppable returns the index up to which this witness may discard its log, taking into account the index that it
// saved before restarting.
func (c *Core) knownDroppable() raft.Index { return max(c.droppable, c.startCheckpoint().Droppable) }

// checkpoint returns the indexes that a witness should save for its next restart. It returns zero if this member is not
// a witness.
func (c *Core) checkpoint() WitnessCheckpoint {
	if !c.o.Witness || c.revision() < envelope.Revision4 {
		return WitnessCheckpoint{}
	}
	i := min(c.knownCommit(), c.log.Durable())
	term, _ := c.log.TermAt(i)
	return WitnessCheckpoint{c.log.Incarnation(), raft.LogID{Term: term, Index: i}, min(c.knownDroppable(), i)}
}
