package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// PaddingWindow is the limit of padding entries in flight.
const PaddingWindow = 4096

// padding extends the log up to the index of a backup, with entries that have no effect in any release. State machines
// use log indexes as ids and revisions, so a command after a restore must get a higher index than any that the restored
// state has seen.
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

// settlePadding handles the outcome of a padding entry. Order and exact count don't matter, because an extra entry is
// harmless.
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
