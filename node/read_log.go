package node

import (
	"context"
	"fmt"
	"iter"
	"math"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ReadLog returns the committed commands from an index on, in order, up to the last one that this
// member has applied at the call. Call [Node.Read] first to include all that the group has
// acknowledged. An error is the last element. The caller owns the entries' data.
//
// These are the commands that the state machine was given: a command of a session comes once,
// however often it was retried, and the library's own entries leave gaps in the indexes. Only Time
// may differ: it is what the leader wrote, so it can go back when the leader changes.
//
// The error wraps [raft.ErrCompacted] where commands no longer tell how the state changed:
//
//   - The next entry has left the log. Readers don't hold it back; see [Options].Snapshot.
//   - [Node.Restore] has replaced the state there.
//   - The next entry belongs to a session or a restore, and this member can't tell whether it took
//     effect: it has started from a later snapshot, or seen more than 65,536 retries since.
//
// Then copy the state together with its index, and continue after that. The state machine has the
// index from its last Apply, or from the Meta of its last Restore.
//
// It corresponds to com.alipay.sofa.jraft.Node.readCommittedUserLog.
func (n *Node) ReadLog(ctx context.Context, from raft.Index) iter.Seq2[raft.Entry, error] {
	return n.commands(ctx, from, n.Status().Applied)
}

// FollowLog is [Node.ReadLog], but then waits for more commands, until ctx or the member ends. A
// command comes some milliseconds after this member has applied it and written it to its disk.
// Indexes are the same on all members, so a reader may continue on another one.
func (n *Node) FollowLog(ctx context.Context, from raft.Index) iter.Seq2[raft.Entry, error] {
	return n.commands(ctx, from, math.MaxUint64)
}

func (n *Node) commands(ctx context.Context, from, to raft.Index) iter.Seq2[raft.Entry, error] {
	return func(yield func(raft.Entry, error) bool) {
		if err := n.yieldCommands(ctx, max(from, 1), to, yield); err != nil {
			yield(raft.Entry{}, n.wrap("read log", raft.NotAppended, err))
		}
	}
}

func (n *Node) yieldCommands(
	ctx context.Context, next, last raft.Index, yield func(raft.Entry, error) bool,
) error {
	for next <= last {
		stored, err := n.awaitStored(ctx, next)
		if err != nil {
			return err
		}
		entries, err := n.readStored(next, min(stored, last))
		if err != nil {
			return fmt.Errorf("entry %d: %w", next, err)
		}
		for i := range entries {
			if err := ctx.Err(); err != nil {
				return err
			}
			command, ok, err := n.ledger.Command(&entries[i])
			if err != nil || ok && !yield(command, nil) {
				return err
			}
			next++
		}
	}
	return nil
}

// settled is the range of entries that are committed and in the store. Each turn updates it,
// whereas a status may have to wait for those of other groups.
//
// First is never older than last: a snapshot raises both, past entries that were not committed.
type settled struct{ first, last atomic.Uint64 }

func (s *settled) store(first, last raft.Index) {
	s.first.Store(uint64(first))
	s.last.Store(uint64(last))
}

func (s *settled) load() (first, last raft.Index) {
	last = raft.Index(s.last.Load())
	return raft.Index(s.first.Load()), last
}

// awaitStored waits until an entry is applied and in the store, and returns the last such entry.
// Applied is not enough: until the disk has caught up, the store may have another leader's entry.
func (n *Node) awaitStored(ctx context.Context, i raft.Index) (raft.Index, error) {
	if _, err := n.awaitApplied(ctx, i, Stale); err != nil {
		return 0, err
	}
	for {
		first, last := n.settled.load()
		if i < first {
			return 0, fmt.Errorf("%w: the log begins with entry %d, after %d", raft.ErrCompacted, first, i)
		}
		if last = min(last, n.applied.Load()); i <= last {
			return last, nil
		}
		select {
		case <-time.After(publishInterval):
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-n.life.Done():
			return 0, context.Cause(n.life)
		}
	}
}

// readLogBytes is how much of the log a reader has in memory.
const readLogBytes = 1 << 20

// readStored reads at least one entry, unless the store may have been closed.
func (n *Node) readStored(lo, hi raft.Index) ([]raft.Entry, error) {
	n.storeInUse.RLock()
	defer n.storeInUse.RUnlock()
	if err := context.Cause(n.life); err != nil {
		return nil, err
	}
	return n.store.Read(n.opts.Group, lo, hi, readLogBytes, nil)
}
