package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// PaddingWindow limits how many no-op entries may be in flight while a restore extends the log up to the backup's
// index.
const PaddingWindow = 4096

// defaultSkipAbove is the number of missing entries above which a restore asks the leader to skip them. Commands wait
// for a snapshot during a skip, so the restore appends the entries if that takes only about a second.
const defaultSkipAbove = 100_000

// padding tracks the no-op entries that extend the log to a backup's last index before a restore. State machines use
// log indexes as IDs and revisions, so later commands must not reuse an index from the backup.
//
// If the log is far behind, each entry also asks the leader to skip the rest (internal/core/index_skip.go). The restore
// need not know whether the leader can do that: it goes on until one of its entries gets a high enough index.
type padding struct {
	goal     raft.Index // the index of the last entry in the backup
	reached  raft.Index // the highest index that is known to be committed
	inFlight int
	// appended counts the no-op entries that are known to be committed.
	appended raft.Index
	// skipAbove is the number of missing entries above which the leader is asked to skip them.
	skipAbove raft.Index
	// isAlone is true if no backup follows the no-op entries.
	isAlone bool
}

// aloneSkipAbove replaces defaultSkipAbove if no backup follows. Many new groups are then padded in a row, and the snapshots
// of their empty states are cheaper than the entries.
const aloneSkipAbove = 1024

// NewPadding returns a Restore that changes no state, and only extends the log from a committed index up to a higher one.
// The id must be random.
func NewPadding(id uint64, committed, goal raft.Index) *Restore {
	return &Restore{
		id: id, tried: true, pause: firstRestorePause,
		padding: padding{goal: goal, reached: committed, skipAbove: aloneSkipAbove, isAlone: true},
	}
}

func (p *padding) missing() raft.Index { return p.goal - min(p.goal, p.reached) }

// SkipAbove makes the restore ask for a skip if the log lacks more than n entries. The simulator uses it, because its
// logs are short.
func (r *Restore) SkipAbove(n raft.Index) { r.padding.skipAbove = n }

// Missing returns how many entries the log is known to lack up to the backup's index.
func (r *Restore) Missing() raft.Index { return r.padding.missing() }

func (r *Restore) nextPadding() (p RestoreProposal, ok bool) {
	skips, window := r.padding.missing() > r.padding.skipAbove, raft.Index(PaddingWindow)
	if skips {
		// Open the window gradually. A leader that skips needs only one entry.
		window = min(window, r.padding.appended+1)
	}
	if raft.Index(r.padding.inFlight) >= min(r.padding.missing(), window) {
		return p, false
	}
	r.padding.inFlight++
	p.Chunk = message.RestoreChunk{ID: r.TrialID(), Number: message.RestorePadding, Abandon: true}
	if skips {
		p.Chunk.ID, p.Chunk.Number = uint64(r.padding.goal), message.RestoreSkip
	}
	return p, true
}

// settlePadding handles the outcome of one of the no-op entries that extend the log before a restore. Counting them is
// enough, because appending too many is harmless.
func (r *Restore) settlePadding(now time.Duration, err error) {
	r.padding.inFlight--
	switch {
	case r.padding.missing() == 0 && r.padding.isAlone && !r.over:
		r.over, r.outcome = true, raft.Committed
	case r.padding.missing() == 0:
	case err == nil:
		r.pause = firstRestorePause
		r.padding.appended++
	case !isTransient(err):
		r.End(err)
	case !r.resend:
		r.resendLater(now)
	}
}
