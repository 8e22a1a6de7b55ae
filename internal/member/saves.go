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

// SaveSchedule decides when a member takes a snapshot of its own state: when the policy says so,
// when a caller requests one, and when the newest one is damaged. It allows one at a time, and
// pauses after a failure.
//
// The host calls Next whenever something has changed, and at Deadline. When Next returns SaveBegin
// it takes a snapshot, and reports the outcome with End.
type SaveSchedule struct {
	policy  snapshot.Policy
	marks   bool // the state machine is durable, so a snapshot need not contain the state
	rand    *rand.Rand
	applied raft.Index
	bytes   int64 // of the entries that were applied since the start

	// The newest snapshot: its last index, and what time it was and what bytes was at that index.
	covered      raft.Index
	coveredAt    time.Duration
	coveredBytes int64
	newestBytes  int64 // its size
	// The policy wants the next snapshot after this many entries or bytes, or this long; 0: never.
	entries raft.Index
	size    int64
	every   time.Duration

	replace bool // the newest snapshot is damaged
	asked   bool // a caller waits for a snapshot
	working bool // a snapshot is being taken

	wanted need          // what the next snapshot must have
	taking need          // what the one being taken has, or the last one had
	noMark time.Duration // until then the policy wants no snapshot without the state
	// Another member has asked since the last Next, and may need the state until then.
	offered     bool
	neededUntil time.Duration

	pause      time.Duration // after the last failure; 0: the last one succeeded
	quietUntil time.Duration // only a caller's request counts before
	// The restore that prevented the last snapshot, and when it last made progress.
	restore      apply.RestoringError
	restoreSince time.Duration
}

// need says who needs a snapshot that contains the state. A mark is not enough for them: that is a
// snapshot of a durable state machine which only names the index that the state has reached.
type need struct {
	caller bool // a caller, who waits for it
	member bool // another member, which learns of it later
}

// SaveStep is what the host of a [SaveSchedule] does next.
type SaveStep uint8

// The steps.
const (
	SaveWait   SaveStep = iota // nothing, see [SaveSchedule.Deadline]
	SaveBegin                  // take a snapshot, then call End
	SaveExists                 // the newest one covers everything: give it to callers that wait
)

const (
	// minSaveBytes is how many bytes of entries the default policy waits for if the last snapshot is
	// small. A restart applies them in about a second.
	minSaveBytes   = 64 << 20
	firstSavePause = 250 * time.Millisecond
	lastSavePause  = time.Minute
	// By default no entry waits much longer than minSaveInterval for a snapshot: a member that starts
	// without a quorum has nothing else to read or export. A large state waits longer, so that such
	// snapshots write no more than quietBytesPerSecond on average.
	minSaveInterval     = 10 * time.Minute
	quietBytesPerSecond = 256 << 10
	// restorePatience is how long a restore may make no progress before a member that wants to take a
	// snapshot aborts it: the member that sends the backup may be gone.
	restorePatience = 30 * time.Second
	// offerTime is how long another member has to begin to install a snapshot that was taken for it.
	// If a mark followed at once, that member would be told to install the mark, and need another
	// snapshot.
	offerTime = time.Minute
	// needTime is how long another member that has asked for the state is taken to need it. It asks
	// again before that. If it no longer does, a state for which the disk has no room must not fill
	// the disk again and again.
	needTime = 2 * lastSavePause
)

// NewSaveSchedule returns the schedule of a member that has started from a snapshot; the zero
// value: from none. The policy has its defaults. Marks means that the state machine keeps its state
// itself, see fsm.Durable.
func NewSaveSchedule(
	p snapshot.Policy, marks bool, seed uint64, now time.Duration, from raft.SnapshotMeta,
) *SaveSchedule {
	s := &SaveSchedule{
		policy: p, marks: marks, rand: rand.New(rand.NewPCG(seed, 0)), applied: from.Last.Index,
	}
	s.Covered(now, from, 0)
	return s
}

// Covered records that a snapshot is durable, whether it was taken here or installed. Bytes is what
// the applier had counted at its last index; 0: unknown.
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

// drawThresholds draws them at random, so that the members of a group don't all take their
// snapshots at the same time.
func (s *SaveSchedule) drawThresholds() {
	spread := func(n int64) int64 { return int64(float64(n) * (0.75 + s.rand.Float64()/2)) }
	s.entries, s.size, s.every = 0, 0, time.Duration(spread(int64(s.interval())))
	if n := s.policy.Entries; n > 0 {
		s.entries = raft.Index(max(1, spread(int64(n))))
	}
	usual := max(s.newestBytes, minSaveBytes)
	if s.marks { // a mark is small, although the last snapshot may have the state for another member
		usual = minSaveBytes
	}
	if n := cmp.Or(s.policy.Bytes, usual); n > 0 {
		s.size = max(1, spread(n))
	}
}

// interval returns how long after the newest snapshot the next one is due; 0: never.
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

// Replace makes another snapshot due: the newest one is damaged or missing.
func (s *SaveSchedule) Replace() { s.replace = true }

// CheckNewest compares the newest snapshot in the store with the newest that was ever there. The
// store drops one that turns out to be damaged. Then another one is due, because followers can't
// catch up without it.
func (s *SaveSchedule) CheckNewest(newest raft.Index) (damaged bool) {
	if newest < s.covered {
		s.replace = true
	}
	return newest < s.covered
}

// Offer makes a snapshot due that another member can install, unless one is being taken. A large
// state takes long to save, and until then that member asks again and again.
func (s *SaveSchedule) Offer() {
	s.offered = true
	if s.working && s.WithState() {
		s.taking.member = true
		return
	}
	s.wanted.member = true
}

// Ask makes a snapshot due because a caller waits for it, whatever failed before.
func (s *SaveSchedule) Ask(withState bool) {
	s.asked = true
	s.wanted.caller = s.wanted.caller || withState
}

// WithState reports whether the snapshot being taken must contain the state.
func (s *SaveSchedule) WithState() bool { return !s.marks || s.taking != need{} }

// due looks at the state, not at events, so that no snapshot is forgotten because another one was
// in progress or has failed.
func (s *SaveSchedule) due(now time.Duration) bool {
	return s.wanted.member && s.covers() || s.dueAnyway(now)
}

// covers reports whether a snapshot could replace the newest one: not one of an earlier state, nor
// one of no state.
func (s *SaveSchedule) covers() bool { return s.applied > 0 && s.applied >= s.covered }

// dueAnyway reports whether a snapshot is due although nobody needs the state.
func (s *SaveSchedule) dueAnyway(now time.Duration) bool {
	if s.replace {
		return s.covers()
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

// Next returns what to do now. The host passes the last index that is applied, which may be later
// than the one that Applied has reported, and the newest snapshot in the store; the zero value:
// there is none.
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
	next, later := s.wanted, need{}
	if s.marks && s.taking.member && !s.wanted.caller && (s.asked || s.dueAnyway(now)) {
		// The disk may have no room for the state. Then it is the marks that keep the log small.
		next, later = need{}, s.wanted
	}
	s.asked, s.taking, s.wanted = false, next, later
	if newest.Last.Index > 0 && newest.Last.Index >= s.applied && !(newest.Mark && next != need{}) {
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

// Since returns the size of the entries that were applied after a pinned state, and whether the
// snapshot of that state is overdue: the log is long enough for the next one, or the newest one is
// damaged.
func (s *SaveSchedule) Since(last raft.Index, bytes int64) (logged int64, overdue bool) {
	logged = max(s.bytes-bytes, 0)
	return logged, s.replace || s.size > 0 && logged >= s.size ||
		s.entries > 0 && s.applied >= last+s.entries
}

// Working reports whether a snapshot is being taken.
func (s *SaveSchedule) Working() bool { return s.working }

// End reports the outcome of a snapshot. It returns how long the policy pauses after a failure. If
// the reason is a restore that has not made progress for long, it returns that too, for the host to
// abort.
func (s *SaveSchedule) End(
	now time.Duration, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	s.working = false
	if err != nil && s.taking.member {
		s.wanted.member = true
	}
	switch {
	case err == nil && s.wanted.member: // the pause is for the state, which is still to be saved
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

// Deadline returns when Next will have something to do although nothing else happens; false: never.
func (s *SaveSchedule) Deadline() (time.Duration, bool) {
	switch {
	case s.working:
		return 0, false
	case s.due(s.quietUntil):
		return s.quietUntil, true
	case s.noMark > 0: // whatever is applied until then
		return max(s.quietUntil, s.noMark), true
	case s.every > 0 && s.applied > s.covered:
		return max(s.coveredAt+s.every, s.quietUntil), true
	}
	return 0, false
}
