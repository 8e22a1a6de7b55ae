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

	// covered is the last log index in the newest snapshot. coveredAt is when that snapshot became available, and
	// coveredBytes is the total size of the entries applied from startup to that index.
	covered      raft.Index
	coveredAt    time.Duration
	coveredBytes int64
	newestBytes  int64 // the size of the newest snapshot
	// These three thresholds trigger the next snapshot: the number of entries applied since the last snapshot, their
	// size in bytes, and the elapsed time. Zero disables a threshold.
	entries raft.Index
	size    int64
	every   time.Duration

	// replace is set if a new snapshot is needed because the newest one is damaged or missing.
	replace bool
	asked   bool // a caller waits for a snapshot
	working bool // a snapshot is being taken

	// wanted records who is waiting for a full snapshot, as opposed to one with only metadata.
	wanted stateDemand
	// taking records who, if anyone, needed the most recently started snapshot to include the state machine's data.
	taking stateDemand
	// noMark is when automatic snapshots may resume, or 0. They are paused to give a follower time to start downloading
	// the newest snapshot; see offerTime.
	noMark time.Duration
	// offered is set when another member requests a snapshot. [SaveSchedule.Next] clears it, and starts the request's
	// timeout.
	offered     bool
	neededUntil time.Duration

	// pause is the current backoff between snapshot attempts. A success resets it to 0, unless another member is still
	// waiting for a snapshot.
	pause time.Duration
	// quietUntil is when the backoff after a failed snapshot ends. Until then, only an explicit request
	// ([SaveSchedule.Ask]) starts a snapshot.
	quietUntil time.Duration
	// hasFailed is set if the last attempt has failed, and was not merely postponed.
	hasFailed bool
	// These fields detect a stalled restore of a backup, which would block snapshots forever. They hold the restore's
	// last known progress, and when it was first seen.
	restore      apply.RestoringError
	restoreSince time.Duration
	// restoreMovedAt is when the restore last made progress. Unlike restoreSince, an attempt to abort the restore does not reset it.
	restoreMovedAt time.Duration
}

// stateDemand records who needs a full snapshot. By default, snapshots of a state machine with its own storage
// (fsm.Durable) contain only metadata.
type stateDemand struct {
	caller bool // a local caller waits for the snapshot
	member bool // another member needs to install the snapshot
}

// SaveStep tells the caller of [SaveSchedule.Next] whether to take a snapshot.
type SaveStep uint8

// The steps that [SaveSchedule.Next] returns.
const (
	// SaveWait means that no snapshot should start now. Call Next again after any event, or at [SaveSchedule.Deadline].
	SaveWait SaveStep = iota
	// SaveBegin means that the caller must take a snapshot, and then call [SaveSchedule.End].
	SaveBegin
	SaveExists // the newest snapshot is up to date: return it to the waiting callers
)

const (
	// minSaveBytes is the lower bound of the default size threshold for snapshots. By default, a snapshot is due when
	// the log has grown by the size of the last snapshot, but at least by this much. Replaying this much log after a
	// restart takes about a second.
	minSaveBytes   = 64 << 20
	firstSavePause = 250 * time.Millisecond
	lastSavePause  = time.Minute
	// minSaveInterval is the default time between snapshots. It is extended for a large state, to write at most
	// quietBytesPerSecond on average.
	//
	// Even a quiet group needs recent snapshots: after a restart without a quorum, only the snapshot can be read or
	// exported.
	minSaveInterval     = 10 * time.Minute
	quietBytesPerSecond = 256 << 10
	// restorePatience is how long the restore of a backup may stall before it is aborted. A restore blocks snapshots,
	// and would do so forever if the member that sends the backup has crashed.
	restorePatience = 30 * time.Second
	// offerTime is how long a follower has to start downloading a full snapshot that was taken for it. Automatic
	// snapshots pause meanwhile, because they could replace it with one that has only metadata.
	offerTime = time.Minute
	// needTime is the time after which a follower's request for a snapshot expires, unless the follower repeats it.
	// Without the expiry, a snapshot that is too large for the disk would be retried forever, and fill the disk each
	// time.
	needTime = 2 * lastSavePause
)

// NewSaveSchedule returns the snapshot schedule of a starting member. The policy must have its defaults filled in. Pass
// marks=true if the state machine has its own storage (fsm.Durable), so that snapshots normally need only metadata. The
// last argument is the snapshot that was loaded at startup, or zero.
func NewSaveSchedule(
	p snapshot.Policy, marks bool, seed uint64, now time.Duration, from raft.SnapshotMeta,
) *SaveSchedule {
	s := &SaveSchedule{
		policy: p, marks: marks, rand: rand.New(rand.NewPCG(seed, 0)), applied: from.Last.Index,
	}
	s.Covered(now, from, 0)
	return s
}

// Covered records that a snapshot was written or downloaded, and restarts the countdown to the next snapshot. The bytes
// argument is the total size of the applied entries when the snapshot was taken, or 0 to use the current total.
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

// SetPolicy replaces the snapshot policy. The entries and the time that have accumulated since the last snapshot count
// towards the new thresholds.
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
	// Use the lowest threshold if the state machine has its own storage. Its automatic snapshots contain only metadata,
	// so they are always cheap.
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

// OutweighsState reports whether enough was logged, or enough time has passed, for a full snapshot of a state of the given
// size. That is the default policy without its lower bounds.
func OutweighsState(logged int64, elapsed time.Duration, stateBytes int64) bool {
	return logged >= stateBytes || elapsed >= time.Duration(stateBytes/quietBytesPerSecond)*time.Second
}

// ReachesLowerBounds reports whether enough was logged, or enough time has passed, for the default policy to take a snapshot of
// a small state.
func ReachesLowerBounds(logged int64, elapsed time.Duration) bool {
	return logged >= minSaveBytes || elapsed >= minSaveInterval
}

// Hasten makes the next automatic snapshot due, unless the policy has its own limit of bytes. It reports whether it has done so.
func (s *SaveSchedule) Hasten() bool {
	if s.policy.Bytes != 0 {
		return false
	}
	s.size = 1
	return true
}

// Applied records the last index that was applied, and the bytes of all entries applied since the
// start.
func (s *SaveSchedule) Applied(i raft.Index, bytes int64) { s.applied, s.bytes = i, bytes }

// Replace schedules a new snapshot, because the newest one is damaged or missing.
func (s *SaveSchedule) Replace() { s.replace = true }

// CheckNewest takes the last index of the newest snapshot that is still in the store. If that index is lower than
// expected, the store has deleted a damaged snapshot. CheckNewest then returns true and schedules a new snapshot,
// because followers can't catch up without one.
func (s *SaveSchedule) CheckNewest(newest raft.Index) (damaged bool) {
	if newest < s.covered {
		s.replace = true
	}
	return newest < s.covered
}

// Offer schedules a full snapshot for a follower to download, unless one is already in progress. A follower that needs
// a newer one will ask again.
func (s *SaveSchedule) Offer() {
	s.offered = true
	if s.working && s.WithState() {
		s.taking.member = true
		return
	}
	s.wanted.member = true
}

// Ask schedules a snapshot that a local caller has requested explicitly. It ignores the backoff after failed snapshots.
// If withState is true, the snapshot must include the state machine's data, not just metadata.
func (s *SaveSchedule) Ask(withState bool) {
	s.asked = true
	s.wanted.caller = s.wanted.caller || withState
}

// WithState reports whether the snapshot in progress must include the state machine's data, not just metadata.
func (s *SaveSchedule) WithState() bool { return !s.marks || s.taking != stateDemand{} }

// due reports whether a snapshot is due. It is computed from the current state rather than from events, so that no
// snapshot is forgotten because another one was in progress or has failed.
func (s *SaveSchedule) due(now time.Duration) bool {
	return (s.wanted.member && s.canReplaceNewest()) || s.dueWithoutDemand(now)
}

// canReplaceNewest reports whether a snapshot taken now would cover at least one entry, and be no older than the newest
// existing snapshot.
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
	return (s.entries > 0 && s.applied-s.covered >= s.entries) ||
		(s.size > 0 && s.bytes-s.coveredBytes >= s.size) ||
		(s.every > 0 && now-s.coveredAt >= s.every)
}

// Due reports whether a snapshot should be started now.
func (s *SaveSchedule) Due(now time.Duration) bool {
	return !s.working && (s.asked || (now >= s.quietUntil && s.due(now)))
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
		// Take a metadata-only snapshot before retrying the full one that another member needs. The log can then be
		// compacted even if full snapshots keep failing for lack of disk space.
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

// NewestBytes returns the size of the newest snapshot, or 0 if there is none.
func (s *SaveSchedule) NewestBytes() int64 { return s.newestBytes }

// Since returns how many bytes of entries were applied since a snapshot began, and whether the next snapshot is already
// due. The arguments are the applied index and the total applied bytes when the snapshot began.
func (s *SaveSchedule) Since(last raft.Index, bytes int64) (logged int64, overdue bool) {
	logged = max(s.bytes-bytes, 0)
	return logged, s.replace || (s.size > 0 && logged >= s.size) ||
		(s.entries > 0 && s.applied >= last+s.entries)
}

// Working reports whether a snapshot is being taken.
func (s *SaveSchedule) Working() bool { return s.working }

// End records the outcome of a snapshot attempt, and returns the backoff before the next one. A non-nil second result
// identifies a stalled restore of a backup, which the caller must abort because it blocks snapshots.
func (s *SaveSchedule) End(
	now time.Duration, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	s.hasFailed = err != nil && !errors.Is(err, raft.ErrBusy)
	s.working = false
	if err != nil && s.taking.member {
		s.wanted.member = true
	}
	switch {
	// Keep the backoff despite this success. The full snapshot that another member still needs may keep failing.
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
		s.restore, s.restoreSince, s.restoreMovedAt = *r, now, now
	case now-s.restoreSince >= restorePatience:
		s.restoreSince, orphaned = now, r
	}
	// A restore that outlasts its abort is a failure. The abort must be committed, perhaps by a member that waits for this snapshot.
	if r != nil && now-s.restoreMovedAt >= 2*restorePatience {
		s.hasFailed = true
	}
	return s.pause, orphaned
}

// Fails reports whether the last attempt has failed, and its backoff still lasts. After the backoff, a request gets a new attempt
// at once, so the old failure says nothing about that request.
func (s *SaveSchedule) Fails(now time.Duration) bool { return s.hasFailed && now < s.quietUntil }

// Deadline returns when Next must be called even if nothing else happens, or false if there is no such time.
func (s *SaveSchedule) Deadline() (time.Duration, bool) {
	switch {
	case s.working:
		return 0, false
	case s.due(s.quietUntil):
		return s.quietUntil, true
	// Automatic snapshots are currently suspended. Wake up when the suspension ends, to check whether a snapshot is
	// due.
	case s.noMark > 0:
		return max(s.quietUntil, s.noMark), true
	case s.every > 0 && s.applied > s.covered:
		return max(s.coveredAt+s.every, s.quietUntil), true
	}
	return 0, false
}
