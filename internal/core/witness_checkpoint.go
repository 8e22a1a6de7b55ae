package core

import (
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// WitnessCheckpoint is the knowledge that a witness can't regain after a restart while a full voter is down. Without
// a checkpoint the witness would count its whole log toward its limit, and could stop the writes of the group.
//
// The host stores [Status.Checkpoint] about once per election timeout, and passes it to the next start in
// [Options.Checkpoint]. Nothing waits for that write: an old or missing checkpoint only makes the witness keep more.
type WitnessCheckpoint struct {
	// Incarnation identifies the log that the checkpoint describes.
	Incarnation uint64
	// Committed is a committed entry that is durable in that log.
	Committed raft.LogID
	// Droppable is the last entry that the witness may discard. It is at most Committed.Index.
	Droppable raft.Index
}

// startCheckpoint returns the checkpoint that this witness was started with, or zero if the checkpoint does not
// describe the current log. The log may have been replaced, or overwritten after a forced recovery.
func (c *Core) startCheckpoint() WitnessCheckpoint {
	k := c.o.Checkpoint
	if term, ok := c.tail.TermAt(k.Committed.Index); !ok || term != k.Committed.Term ||
		!sameDataDir(c.incarnation(), k.Incarnation) {
		return WitnessCheckpoint{}
	}
	return k
}

// knownCommit returns the highest commit index that this witness has learned, before or after its start.
func (c *Core) knownCommit() raft.Index {
	return max(c.box.Commit(), c.startCheckpoint().Committed.Index)
}

// knownDroppable returns the highest droppable index that this witness has learned, before or after its start.
func (c *Core) knownDroppable() raft.Index { return max(c.droppable, c.startCheckpoint().Droppable) }

// checkpoint returns the checkpoint to store now. It is zero on a full member.
func (c *Core) checkpoint() WitnessCheckpoint {
	if !c.o.Witness || c.revision() < envelope.Revision4 {
		return WitnessCheckpoint{}
	}
	i := min(c.knownCommit(), c.tail.Durable())
	term, _ := c.tail.TermAt(i)
	return WitnessCheckpoint{c.incarnation(), raft.LogID{Term: term, Index: i}, min(c.knownDroppable(), i)}
}
