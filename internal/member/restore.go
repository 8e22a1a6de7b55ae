package member

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Restore replaces a running group's state with a backup, which it sends through the log. The caller proposes the
// entries that Next returns, and passes each outcome to Settled.
//
// First, this member tests that its state machine can read the backup ([apply.Trial]). Two log entries trigger the
// test. They are retried if a command lands between them.
//
// Second, no-op entries extend the log to the backup's last index, so that the restored state never sees an index
// twice. See [padding].
//
// Third, the backup is sent in chunks. Chunks with an unknown outcome are resent, and members ignore duplicates. The
// final chunk replaces the state, so it is sent only after all others are confirmed. If this member loads the backup in
// the background, chunks without data come before the final one, until that load has ended ([apply.Preloading]).
type Restore struct {
	id    uint64
	size  int64
	sum   uint32
	chunk int64
	// tried is true once this member has confirmed that its state machine can read the backup.
	tried bool

	padding padding
	// polls is the number of chunks that follow the data, and ask whether this member has loaded the backup.
	polls uint32

	next uint32 // the chunk to send next
	// staged is the number of backup chunks that are known to be committed and accepted.
	staged   uint32
	inFlight []sentChunk   // oldest first
	pause    time.Duration // the backoff before the next resend

	// resend is set after a transient failure. The unconfirmed backup chunks are sent again after resendAt, once none
	// is in flight.
	resend   bool
	resendAt time.Duration

	ending bool // the last chunk is in flight
	// lost is true if an earlier attempt to propose the final chunk has an unknown outcome, so the restore may have
	// taken effect.
	lost bool

	over    bool
	outcome raft.Outcome
	err     error
}

// sentChunk tracks the outcome of a backup chunk that has been proposed.
type sentChunk struct {
	number  uint32
	settled bool // the outcome is known
	result  any
	err     error
}

// RestoreWindow is the limit of chunks in flight.
const RestoreWindow = 4

const (
	firstRestorePause = 10 * time.Millisecond
	lastRestorePause  = time.Second
)

// NewRestore starts restoring a backup with the given last log index, size and CRC-32C. The id must be random. The last
// argument is the maximum chunk size.
func NewRestore(id uint64, last raft.Index, size int64, sum uint32, chunk int) *Restore {
	return &Restore{
		id: id, size: size, sum: sum, chunk: int64(chunk), pause: firstRestorePause,
		padding: padding{goal: last, skipAbove: defaultSkipAbove},
	}
}

// TrialID returns the ID of the trial ([apply.Trial]) that first tests the backup on one member.
func (r *Restore) TrialID() uint64 { return TrialID(r.id) }

// TrialID returns the ID of the trial that belongs to the restore with the given ID.
func TrialID(restore uint64) uint64 { return ^restore }

// Pending returns the ID with which to abort the current phase of the restore: the trial or the real transfer.
func (r *Restore) Pending() uint64 {
	if r.tried {
		return r.id
	}
	return r.TrialID()
}

// RestoreProposal is a chunk to propose. The host fills in its data: Length bytes of the backup
// from Offset on.
type RestoreProposal struct {
	Chunk  message.RestoreChunk
	Offset int64
	Length int
}

// total returns the number of chunks, including the last one, which has no data.
func (r *Restore) total() uint32 { return uint32((r.size+r.chunk-1)/r.chunk) + r.polls + 1 }

// Next returns the next chunk to propose, or false if there is none yet. See [Restore.Deadline].
func (r *Restore) Next(now time.Duration) (p RestoreProposal, ok bool) {
	if r.over || (r.resend && (len(r.inFlight) > 0 || now < r.resendAt)) {
		return RestoreProposal{}, false
	}
	if r.resend {
		r.resend, r.next = false, r.staged
	}
	if !r.tried {
		return r.nextOfTrial()
	}
	if r.padding.missing() > 0 {
		return r.nextPadding()
	}
	last := r.total() - 1
	if r.next > last || (r.next == last && r.staged < last) || len(r.inFlight) == RestoreWindow {
		return RestoreProposal{}, false
	}
	p.Chunk = message.RestoreChunk{ID: r.id, Number: r.next}
	p.Offset = min(int64(r.next)*r.chunk, r.size)
	p.Length = int(min(r.chunk, r.size-p.Offset))
	if r.next == last {
		p.Chunk.Last, p.Chunk.Bytes, p.Chunk.Sum = true, uint64(r.size), r.sum
		r.ending = true
	}
	r.inFlight = append(r.inFlight, sentChunk{number: r.next})
	r.next++
	return p, true
}

func (r *Restore) nextOfTrial() (p RestoreProposal, ok bool) {
	if r.next > 1 {
		return p, false
	}
	p.Chunk = message.RestoreChunk{ID: r.TrialID(), Number: r.next, Abandon: r.next == 1}
	r.inFlight = append(r.inFlight, sentChunk{number: r.next})
	r.next++
	return p, true
}

// Deadline returns when to call Next again. It returns false if Next has nothing to do until Settled is called.
func (r *Restore) Deadline() (time.Duration, bool) {
	return r.resendAt, !r.over && r.resend && len(r.inFlight) == 0
}

// Settled reports the outcome of a chunk: the index and the result of its entry, or a
// [*raft.Error].
func (r *Restore) Settled(now time.Duration, number uint32, at raft.Index, result any, err error) {
	if err == nil {
		r.padding.reached = max(r.padding.reached, at)
	}
	if number >= message.RestoreSkip {
		r.settlePadding(now, err)
		return
	}
	for i := range r.inFlight {
		if s := &r.inFlight[i]; s.number == number && !s.settled {
			s.settled, s.result, s.err = true, result, err
			break
		}
	}
	for !r.over && len(r.inFlight) > 0 && r.inFlight[0].settled {
		oldest := r.inFlight[0]
		r.inFlight = r.inFlight[1:]
		if !r.tried {
			r.settleTrial(now, &oldest)
			continue
		}
		switch err := r.stagingError(&oldest); {
		// An earlier chunk has failed, so this chunk will be resent too. Ignore its outcome.
		case r.resend:
		case err == nil && oldest.result == apply.Preloading{}:
			r.staged++
			r.polls++
			r.resendLater(now)
		case err == nil:
			r.staged++
			r.pause = firstRestorePause
		case isTransient(err):
			r.resendLater(now)
		default:
			r.End(err)
		}
	}
	if !r.over && r.staged == r.total() {
		r.over, r.outcome = true, raft.Committed
	}
}

// settleTrial handles the outcome of either of the two log entries of the restore's trial ([apply.Trial]). The second
// one's result says whether the backup is readable.
func (r *Restore) settleTrial(now time.Duration, s *sentChunk) {
	verdict, _ := s.result.(*apply.Verdict)
	switch {
	case s.err != nil && !isTransient(s.err):
		r.End(s.err)
	case s.number == 0:
	case verdict == nil:
		r.resendLater(now)
	case verdict.Err != nil:
		r.End(verdict.Err)
	default:
		r.tried, r.next, r.pause = true, 0, firstRestorePause
		if verdict.Preloads {
			r.polls = 1
		}
	}
}

func (r *Restore) resendLater(now time.Duration) {
	r.resend, r.resendAt = true, now+r.pause
	r.pause = min(2*r.pause, lastRestorePause)
}

// stagingError returns nil if the proposed backup chunk was committed and accepted. Otherwise it returns why the
// proposal failed or the chunk was rejected.
func (r *Restore) stagingError(s *sentChunk) error {
	refused, _ := s.result.(error)
	switch {
	case s.err != nil:
		r.lost = r.lost || (r.ending && raft.OutcomeOf(s.err) != raft.NotAppended)
		r.ending = false
		return s.err
	case refused != nil && !errors.Is(refused, apply.ErrRestoreEnded):
		// The backup is invalid, so no earlier attempt to restore it can have succeeded either.
		r.lost = false
	}
	r.ending = false
	return refused
}

// isTransient reports whether a chunk should be proposed again after an error.
func isTransient(err error) bool {
	var e *raft.Error
	return errors.As(err, &e) && !errors.Is(err, raft.ErrStopped) && !errors.Is(err, raft.ErrFailed) &&
		!errors.Is(err, raft.ErrTooLarge) && !errors.Is(err, raft.ErrNotAllowed) &&
		!errors.Is(err, raft.ErrCorrupt)
}

// Staged returns the number of backup chunks that are known to be committed and accepted.
func (r *Restore) Staged() int { return int(r.staged) }

// End aborts the restore, unless it is over.
func (r *Restore) End(cause error) {
	if r.over {
		return
	}
	r.over, r.err, r.outcome = true, cause, raft.NotAppended
	if r.ending || r.lost {
		r.outcome = raft.Unknown
	}
}

// Outcome returns the result of a finished restore. [raft.NotAppended] means that no state was replaced. After an
// error, the caller must propose a RestoreChunk with Abandon set, so that members discard the partial backup.
func (r *Restore) Outcome() (o raft.Outcome, err error, over bool) {
	return r.outcome, r.err, r.over
}
