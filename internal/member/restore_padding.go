package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// PaddingWindow limits how many no-op entries may be in flight while a restore extends the log up to the backup's
// index.
const PaddingWindow = 4096

// padding tracks the no-op entries that extend the log to a backup's last index before a restore. State machines use
// log indexes as IDs and revisions, so later commands must not reuse an index from the backup. Older releases also
// treat these entries as no-ops.
type padding struct {
	goal     raft.Index // the index of the last entry in the backup
	reached  raft.Index // the highest index that is known to be committed
	inFlight int
}

func (p *padding) missing() raft.Index { return p.goal - min(p.goal, p.reached) }

func (r *Restore) nextPadding() (p RestoreProposal, ok bool) {
	if raft.Index(r.padding.inFlight) >= min(r.padding.missing(), PaddingWindow) {
		return p, false
	}
	r.padding.inFlight++
	p.Chunk = message.RestoreChunk{ID: r.TrialID(), Number: message.RestorePadding, Abandon: true}
	return p, true
}

// settlePadding handles the outcome of one of the no-op entries that extend the log before a restore. Counting them is
// enough, because appending too many is harmless.
func (r *Restore) settlePadding(now time.Duration, err error) {
	r.padding.inFlight--
	switch {
	case r.padding.missing() == 0:
	case err == nil:
		r.pause = firstRestorePause
	case !isTransient(err):
		r.End(err)
	case !r.resend:
		r.resendLater(now)
	}
}
