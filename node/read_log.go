package node

import (
	"context"
	"iter"
	"math"

	"github.com/jraft-go/jraft/raft"
)

// ReadLog yields the committed commands in order, from the given index up to this member's applied index at the time of
// the call. Call [Node.Read] first to include every acknowledged command. The sequence ends after an error. The caller
// owns the entries' data.
//
// These are the commands that the state machine was given: a command of a session comes once, however often it was
// retried, and the library's own entries leave gaps in the indexes. Only Time may differ from what the state machine
// saw. It is the timestamp that the leader wrote, so it can decrease when the leader changes.
//
// The error wraps [raft.ErrCompacted] if the log can't provide the next change of the state:
//
//   - The next entry was compacted. Readers don't delay compaction; see [Options].Snapshot.
//   - [Node.Restore] has replaced the state at that index.
//   - The next entry belongs to a session or a restore, and this member can't tell whether it took
//     effect: it has started from a later snapshot, or seen more than 65,536 retries since.
//
// After such an error, copy the state together with its index, and continue reading after that index. The state machine
// has the index from its last Apply, or from the Meta of its last Restore.
func (n *Node) ReadLog(ctx context.Context, from raft.Index) iter.Seq2[raft.Entry, error] {
	return n.replica.Commands(ctx, from, n.replica.Status().Applied)
}

// FollowLog is [Node.ReadLog], but then waits for more commands, until ctx or the member ends. A command comes some
// milliseconds after this member has applied it and written it to its disk. Indexes are the same on all members, so a
// reader may continue on another member.
func (n *Node) FollowLog(ctx context.Context, from raft.Index) iter.Seq2[raft.Entry, error] {
	return n.replica.Commands(ctx, from, math.MaxUint64)
}
