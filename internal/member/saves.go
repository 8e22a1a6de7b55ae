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
	// marks is set if the state machine is durable, so that a metadata-only snapshot (a mark) is usually enough.
	marks   bool
	rand    *rand.Rand
	applied raft.Index
	bytes   int64 // the total size of the entries applied since startup

	// covered is the last index of the newest snapshot, coveredAt is when that snapshot was recorded, and coveredBytes
	// is the value of bytes at that index.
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

	// wanted says who needs the next snapshot to contain the state.
	wanted stateDemand
	// taking is like wanted, for the snapshot that is being taken, or else for the last attempt.
	taking stateDemand
	// noMark is the time until which the policy triggers no metadata-only snapshot. See offerTime.
	noMark time.Duration
	// offered is set if another member has asked for a snapshot since the last call of Next. That request expires at
	// neededUntil.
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
	SaveWait   SaveStep = iota // do nothing until a change or [SaveSchedule.Deadline]
	SaveBegin                  // take a snapshot, then call End
	SaveExists                 // the newest snapshot is up to date: return it to the waiting callers
)

const (
	// minSaveBytes is how many bytes of entries the default policy waits for if the last snapshot is
	// small. A restart applies them in about a second.
	minSaveBytes   = 64 << 20
	firstSavePause = 250 * time.Millisecond
	lastSavePause  = time.Minute
	// By default, an applied entry is in a snapshot after about minSaveInterval, because a member that starts without a
	// quorum can read or export only its snapshot. The interval is longer for a large state, so that these periodic
	// snapshots write at most quietBytesPerSecond on average.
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

// NewSaveSchedule returns the schedule of a member that has started from the snapshot from, which is zero if there was
// none. p must have its defaults filled in. marks is set if the state machine stores its own state; see fsm.Durable.
func NewSaveSchedule(
	p snapshot.Policy, marks bool, seed uint64, now time.Duration, from raft.SnapshotMeta,
) *SaveSchedule {
	s := &SaveSchedule{
		policy: p, marks: marks, rand: rand.New(rand.NewPCG(seed, 0)), applied: from.Last.Index,
	}
	s.Covered(now, from, 0)
	return s
}

// Covered records that a snapshot is durable, whether it was taken here or installed. bytes is the applier's byte count
// at the snapshot's last index, or 0 if that is unknown.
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
	// The next snapshot will be metadata-only and small, even if the last one was a full snapshot for another member.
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

// Offer schedules a full snapshot for another member to install, unless one is already being taken. A large state takes
// long to save, and that member keeps asking in the meantime.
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

// dueWithoutDemand reports whether a snapshot is due because of the policy, or because the newest one is damaged.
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

// Due reports whether Next has something to do.
func (s *SaveSchedule) Due(now time.Duration) bool {
	return !s.working && (s.asked || now >= s.quietUntil && s.due(now))
}

// Next returns the next step. applied is the current applied index, which may be higher than the one reported to
// Applied. newest is the newest snapshot in the store, or zero if there is none.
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

// Since returns the size of the entries that were applied since the state was captured for the snapshot in progress.
// last and bytes are the applier's index and byte count at that capture. The snapshot is overdue if the log has already
// grown enough to trigger the next snapshot, or if the newest snapshot is damaged.
func (s *SaveSchedule) Since(last raft.Index, bytes int64) (logged int64, overdue bool) {
	logged = max(s.bytes-bytes, 0)
	return logged, s.replace || s.size > 0 && logged >= s.size ||
		s.entries > 0 && s.applied >= last+s.entries
}

// Working reports whether a snapshot is being taken.
func (s *SaveSchedule) Working() bool { return s.working }

// End reports the outcome of a snapshot, and returns the backoff before the next attempt. If the snapshot was blocked
// by a backup restore that has stalled for restorePatience, End also returns that restore, for the host to abort.
func (s *SaveSchedule) End(
	now time.Duration, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	s.working = false
	if err != nil && s.taking.member {
		s.wanted.member = true
	}
	switch {
	case err == nil && s.wanted.member: // keep the backoff, because the full snapshot is still outstanding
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
	case s.noMark > 0: // entries that are applied in the meantime may make a snapshot due at noMark
		return max(s.quietUntil, s.noMark), true
	case s.every > 0 && s.applied > s.covered:
		return max(s.coveredAt+s.every, s.quietUntil), true
	}
	return 0, false
}
