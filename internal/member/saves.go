package member

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// SaveSchedule decides when a member takes a snapshot: when the policy says so, when a caller or another member
// requests one, and when the newest snapshot is damaged. It allows one snapshot at a time, and backs off after a
// failure.
//
// The host calls Next whenever something has changed, and at Deadline. When Next returns SaveBegin, the host takes a
// snapshot, and reports the outcome with End.
type SaveSchedule struct {
	policy snapshot.Policy
	// marks is set if the state machine persists its own state (fsm.Durable). Snapshots then usually contain only
	// metadata.
	marks   bool
	rand    *rand.Rand
	applied raft.Index
	bytes   int64 // the total size of the entries applied since startup

	// These fields describe the newest snapshot: its last index (covered), when it was recorded (coveredAt), and how
	// many bytes of entries had been applied up to that index (coveredBytes).
	covered      raft.Index
	coveredAt    time.Duration
	coveredBytes int64
	newestBytes  int64 // the size of the newest snapshot
	// The next snapshot is due after this many entries, this many bytes, or this much time. Zero disables a threshold.
	entries raft.Index
	size    int64
	every   time.Duration

	replace bool // the newest snapshot is damaged
	asked   bool // a caller waits for a snapshot
	working bool // a snapshot is being taken

	// wanted records the pending requests for a full snapshot, as opposed to a metadata-only one.
	wanted stateDemand
	// taking records who requested that the current snapshot contain the full state. If no snapshot is in progress, it
	// describes the last attempt.
	taking stateDemand
	// noMark is the time until which automatic metadata-only snapshots are suspended, so that another member can start
	// installing the latest full snapshot. See offerTime.
	noMark time.Duration
	// offered is set if another member has requested a snapshot since the last call of Next. Next then sets
	// neededUntil, the time at which the request expires.
	offered     bool
	neededUntil time.Duration

	// pause is the current backoff. It is 0 if the last snapshot succeeded.
	pause time.Duration
	// quietUntil is the end of the backoff. Until then, only a caller's request starts a snapshot.
	quietUntil time.Duration
	// restore identifies the backup restore that blocked the last snapshot. restoreSince is when it last made progress.
	restore      apply.RestoringError
	restoreSince time.Duration
}

// stateDemand says who needs a full snapshot, with the state. A metadata-only snapshot, which just records the index
// that a durable state machine has reached, is not enough for them.
type stateDemand struct {
	caller bool // a local caller waits for the snapshot
	member bool // another member needs to install the snapshot
}

// SaveStep is what the host of a [SaveSchedule] does next.
type SaveStep uint8

// The steps that [SaveSchedule.Next] returns.
const (
	// SaveWait means that no snapshot should start now. Call Next again after any event, or at [SaveSchedule.Deadline].
	SaveWait   SaveStep = iota
	SaveBegin           // take a snapshot, then call End
	SaveExists          // the newest snapshot is up to date: return it to the waiting callers
)

const (
	// minSaveBytes is how many bytes of entries the default policy waits for if the last snapshot is
	// small. A restart applies them in about a second.
	minSaveBytes   = 64 << 20
	firstSavePause = 250 * time.Millisecond
	lastSavePause  = time.Minute
	// minSaveInterval is the default interval between periodic snapshots. They matter because a member that restarts
	// without a quorum can read or export only the state in its snapshot. For a large state the interval is longer, so
	// that periodic snapshots write at most quietBytesPerSecond on average.
	minSaveInterval     = 10 * time.Minute
	quietBytesPerSecond = 256 << 10
	// restorePatience is how long a restore may make no progress before a member that wants to take a
	// snapshot aborts it: the member that sends the backup may be gone.
	restorePatience = 30 * time.Second
	// offerTime is how long another member has to start installing a full snapshot that was taken for it. If a
	// metadata-only snapshot followed immediately, that member would be told to install the newer snapshot, and would
	// need yet another full one.
	offerTime = time.Minute
	// needTime is how long another member's request for a full snapshot stays valid. A member that still needs the
	// snapshot asks again before then. Without the expiry, a snapshot that is too large for the disk would be retried
	// forever, and fill the disk each time.
	needTime = 2 * lastSavePause
)

// NewSaveSchedule returns the snapshot schedule of a starting member. The policy p must have its defaults filled in.
// The flag marks says that the state machine persists its own state (fsm.Durable). The last argument is the snapshot
// that the member started from, or zero if there was none.
func NewSaveSchedule(
	p snapshot.Policy, marks bool, seed uint64, now time.Duration, from raft.SnapshotMeta,
) *SaveSchedule {
	s := &SaveSchedule{
		policy: p, marks: marks, rand: rand.New(rand.NewPCG(seed, 0)), applied: from.Last.Index,
	}
	s.Covered(now, from, 0)
	return s
}

// Covered records that a snapshot is durable, whether it was taken here or installed. The last argument is the total
// size of the entries applied from startup to the snapshot's last index, or 0 if that is unknown.
func (s *SaveSchedule) Covered(now time.Duration, newest raft.SnapshotMeta, bytes int64) {
	if newest.Last.Index < s.covered {
		return
	}
	if bytes == 0 {
		bytes = s.bytes
	}
	s.covered, s.coveredBytes, s.coveredAt, s.replace = newest.Last.Index, bytes, now, false
	s.newestBytes = newest.Bytes
	s.drawThresholds()
}

// SetPolicy replaces the policy. Its thresholds count from the newest snapshot.
func (s *SaveSchedule) SetPolicy(p snapshot.Policy) {
	s.policy = p
	s.drawThresholds()
}

// drawThresholds randomizes the policy's thresholds, so that the members of a group don't all take their snapshots at
// the same time.
func (s *SaveSchedule) drawThresholds() {
	spread := func(n int64) int64 { return int64(float64(n) * (0.75 + s.rand.Float64()/2)) }
	s.entries, s.size, s.every = 0, 0, time.Duration(spread(int64(s.interval())))
	if n := s.policy.Entries; n > 0 {
		s.entries = raft.Index(max(1, spread(int64(n))))
	}
	usual := max(s.newestBytes, minSaveBytes)
	// Ignore the size of the last snapshot if the state machine persists its own state. Its regular snapshots contain
	// only metadata, even if the last one was a full snapshot for another member.
	if s.marks {
		usual = minSaveBytes
	}
	if n := cmp.Or(s.policy.Bytes, usual); n > 0 {
		s.size = max(1, spread(n))
	}
}

// interval returns how long after the newest snapshot the next one is due, or 0 if time does not trigger snapshots.
func (s *SaveSchedule) interval() time.Duration {
	switch {
	case s.policy.Every > 0 || s.policy.Bytes < 0:
		return s.policy.Every
	case s.marks:
		return minSaveInterval
	}
	return max(minSaveInterval, time.Duration(s.newestBytes/quietBytesPerSecond)*time.Second)
}

// Applied records the last index that was applied, and the bytes of all entries applied since the
// start.
func (s *SaveSchedule) Applied(i raft.Index, bytes int64) { s.applied, s.bytes = i, bytes }

// Replace schedules a new snapshot, because the newest one is damaged or missing.
func (s *SaveSchedule) Replace() { s.replace = true }

// CheckNewest reports whether the store has dropped its newest snapshot as damaged. newest is the last index of the
// newest snapshot that the store still has. CheckNewest schedules a replacement for a dropped snapshot, because
// followers can't catch up without one.
func (s *SaveSchedule) CheckNewest(newest raft.Index) (damaged bool) {
	if newest < s.covered {
		s.replace = true
	}
	return newest < s.covered
}

// Offer schedules a full snapshot for another member to install. If a full snapshot is already being taken, no second
// one is scheduled, because the other member repeats its request while it waits.
func (s *SaveSchedule) Offer() {
	s.offered = true
	if s.working && s.WithState() {
		s.taking.member = true
		return
	}
	s.wanted.member = true
}

// Ask schedules a snapshot for a waiting caller, ignoring any backoff.
func (s *SaveSchedule) Ask(withState bool) {
	s.asked = true
	s.wanted.caller = s.wanted.caller || withState
}

// WithState reports whether the snapshot being taken must contain the state.
func (s *SaveSchedule) WithState() bool { return !s.marks || s.taking != stateDemand{} }

// due reports whether a snapshot is due. It is computed from the current state rather than from events, so that no
// snapshot is forgotten because another one was in progress or has failed.
func (s *SaveSchedule) due(now time.Duration) bool {
	return s.wanted.member && s.canReplaceNewest() || s.dueWithoutDemand(now)
}

// canReplaceNewest reports whether anything has been applied, and the state is at least as new as the newest snapshot.
func (s *SaveSchedule) canReplaceNewest() bool { return s.applied > 0 && s.applied >= s.covered }

// dueWithoutDemand reports whether a snapshot is due even if nobody has requested one: either a threshold of the policy
// is reached, or the newest snapshot is damaged.
func (s *SaveSchedule) dueWithoutDemand(now time.Duration) bool {
	if s.replace {
		return s.canReplaceNewest()
	}
	if s.applied <= s.covered || now < s.noMark {
		return false
	}
	return s.entries > 0 && s.applied-s.covered >= s.entries ||
		s.size > 0 && s.bytes-s.coveredBytes >= s.size ||
		s.every > 0 && now-s.coveredAt >= s.every
}

// Due reports whether a snapshot should be started now.
func (s *SaveSchedule) Due(now time.Duration) bool {
	return !s.working && (s.asked || now >= s.quietUntil && s.due(now))
}

// Next decides whether to take a snapshot now. The caller passes the current applied index, which may be ahead of the
// last call of [SaveSchedule.Applied], and the store's newest snapshot, or zero if there is none.
func (s *SaveSchedule) Next(
	now time.Duration, applied raft.Index, newest raft.SnapshotMeta,
) SaveStep {
	s.applied = max(s.applied, applied)
	if now >= s.noMark {
		s.noMark = 0
	}
	if s.offered {
		s.offered, s.neededUntil = false, now+needTime
	}
	s.wanted.member = s.wanted.member && now < s.neededUntil
	if !s.Due(now) {
		return SaveWait
	}
	next, later := s.wanted, stateDemand{}
	if s.marks && s.taking.member && !s.wanted.caller && (s.asked || s.dueWithoutDemand(now)) {
		// The full snapshot may not fit on the disk. Take a metadata-only snapshot first, so that the log stays small.
		next, later = stateDemand{}, s.wanted
	}
	s.asked, s.taking, s.wanted = false, next, later
	if newest.Last.Index > 0 && newest.Last.Index >= s.applied && !(newest.Mark && next != stateDemand{}) {
		s.Covered(now, newest, 0)
		s.End(now, nil)
		return SaveExists
	}
	s.working = true
	return SaveBegin
}

// Uncovered returns the size of the entries that were applied since the newest snapshot, or since
// the start if that was later.
func (s *SaveSchedule) Uncovered() int64 { return max(s.bytes-s.coveredBytes, 0) }

// Since returns how many bytes of entries have been applied since the snapshot in progress captured the state. The
// arguments are the applied index and the total of applied bytes at the time of that capture. overdue is true if the
// log has already grown enough to trigger another snapshot, or if the newest snapshot is damaged.
func (s *SaveSchedule) Since(last raft.Index, bytes int64) (logged int64, overdue bool) {
	logged = max(s.bytes-bytes, 0)
	return logged, s.replace || s.size > 0 && logged >= s.size ||
		s.entries > 0 && s.applied >= last+s.entries
}

// Working reports whether a snapshot is being taken.
func (s *SaveSchedule) Working() bool { return s.working }

// End records the outcome of an attempt to take a snapshot, and returns the backoff before the next attempt.
//
// No snapshot can be taken while a backup is being restored. If such a restore has made no progress for the duration
// restorePatience, the second result identifies it, and the host must abort it.
func (s *SaveSchedule) End(
	now time.Duration, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	s.working = false
	if err != nil && s.taking.member {
		s.wanted.member = true
	}
	switch {
	// This snapshot succeeded, but another member is still waiting for a full snapshot. Keep the backoff for that
	// attempt.
	case err == nil && s.wanted.member:
	case err == nil:
		s.pause = 0
		if s.marks && s.taking.member {
			s.noMark = now + offerTime
		}
	case s.pause == 0, errors.Is(err, raft.ErrBusy):
		s.pause = firstSavePause
	default:
		s.pause = min(2*s.pause, lastSavePause)
	}
	s.quietUntil = now + s.pause
	var r *apply.RestoringError
	switch {
	case !errors.As(err, &r):
	case s.restore != *r:
		s.restore, s.restoreSince = *r, now
	case now-s.restoreSince >= restorePatience:
		s.restoreSince = now
		return s.pause, r
	}
	return s.pause, nil
}

// Deadline returns when Next must be called even if nothing else happens, or false if there is no such time.
func (s *SaveSchedule) Deadline() (time.Duration, bool) {
	switch {
	case s.working:
		return 0, false
	case s.due(s.quietUntil):
		return s.quietUntil, true
	// Automatic snapshots are suspended until the time s.noMark. Check again then, because one may have become due.
	case s.noMark > 0:
		return max(s.quietUntil, s.noMark), true
	case s.every > 0 && s.applied > s.covered:
		return max(s.coveredAt+s.every, s.quietUntil), true
	}
	return 0, false
}
