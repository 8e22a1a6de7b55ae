package snapshotter

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// saver takes snapshots of the member's own state, one at a time.
type saver struct {
	task
	now  func() time.Duration
	slot claim

	savesState atomic.Bool
	unsaved    atomic.Bool
	// watch follows the running save. It is nil between saves.
	watch atomic.Pointer[Watch]
	// skipTo holds the argument of [Snapshotter.Skip] until that snapshot is begun.
	skipTo atomic.Pointer[raft.LogID]

	mu       sync.Mutex
	schedule *member.SaveSchedule
	attempt  *attempt // the requested or running attempt, if any
	// wakeAt is when the saver next checks whether a snapshot is due.
	wakeAt time.Duration
	// failure is the error of the last snapshot attempt. failedAt is when the failures began, and failsFor is the time
	// from the first to the latest.
	failure            error
	failedAt, failsFor time.Duration
}

// attempt is one attempt to take a snapshot. meta and err are valid once done is closed.
type attempt struct {
	done chan struct{}
	meta raft.SnapshotMeta
	err  error
}

func newSaver(o *Options, from raft.SnapshotMeta) saver {
	s := member.NewSaveSchedule(o.Policy, o.Marks, o.Seed, o.Now(), from)
	return saver{now: o.Now, schedule: s}
}

// Applied tells the snapshotter the last applied index, and the total size of the entries applied since startup. That
// may trigger a snapshot. The goroutine that applies entries calls it.
func (s *Snapshotter) Applied(applied raft.Index, bytes int64) {
	v := &s.saver
	v.mu.Lock()
	v.schedule.Applied(applied, bytes)
	at, timed := v.schedule.Deadline()
	due := v.schedule.Due(v.now()) || (timed && at < v.wakeAt)
	v.mu.Unlock()
	if due {
		v.wakeUp()
	}
}

// Save schedules a snapshot, unless the newest one covers everything that is applied.
func (s *Snapshotter) Save() {
	s.saver.mu.Lock()
	s.saver.schedule.Replace()
	s.saver.mu.Unlock()
	s.saver.hurry()
}

// Hasten takes the next automatic snapshot early; see [member.SaveSchedule.Hasten].
func (s *Snapshotter) Hasten() bool {
	defer s.saver.wakeUp()
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Hasten()
}

// Offer schedules a snapshot for another member to install. It includes the state machine's data, and not only
// metadata.
func (s *Snapshotter) Offer() {
	s.saver.mu.Lock()
	s.saver.schedule.Offer()
	s.saver.mu.Unlock()
	s.saver.hurry()
}

// Saving reports whether a snapshot is being taken.
func (s *Snapshotter) Saving() bool {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Working()
}

// SavingState reports whether a full snapshot, which other members can install, is being taken.
func (s *Snapshotter) SavingState() bool { return s.saver.savesState.Load() }

// SaveWaits reports whether a full snapshot is waiting for the state machine to finish a batch.
func (s *Snapshotter) SaveWaits() bool { return s.SavingState() && s.applier.PinWaits() }

// Unsaved reports whether a snapshot of any kind is being taken, or the last attempt has failed.
func (s *Snapshotter) Unsaved() bool { return s.saver.unsaved.Load() }

// SaveFails reports whether the [Watchdog] has found that the running save makes no progress, or [member.SaveSchedule.Fails]
// is true. The event loop calls it in each iteration, so it usually takes no lock.
func (s *Snapshotter) SaveFails() bool {
	if !s.Unsaved() {
		return false
	}
	if watch := s.saver.watch.Load(); watch != nil && watch.isStalled.Load() {
		return true
	}
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Fails(s.saver.now())
}

// Failure returns how long snapshots have been failing, and the error of the last attempt.
func (s *Snapshotter) Failure() (time.Duration, error) {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.failsFor, s.saver.failure
}

// NewestBytes returns the size of the newest snapshot, or 0 if there is none.
func (s *Snapshotter) NewestBytes() int64 {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.NewestBytes()
}

// Uncovered returns the size of the applied entries that no snapshot covers. See [member.SaveSchedule.Uncovered].
func (s *Snapshotter) Uncovered() int64 {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Uncovered()
}

// replaceDamaged schedules a new snapshot if the store has dropped the newest one as damaged.
func (s *Snapshotter) replaceDamaged() {
	newest, _ := s.o.Store.Newest()
	s.saver.mu.Lock()
	damaged := s.saver.schedule.CheckNewest(newest.Last.Index)
	s.saver.mu.Unlock()
	if damaged {
		s.saver.wakeUp()
	}
}

// covered tells the snapshot schedule that a new snapshot is durable. See [member.SaveSchedule.Covered].
func (v *saver) covered(newest raft.SnapshotMeta, bytes int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.schedule.Covered(v.now(), newest, bytes)
}

// hurry wakes this member's snapshot task, and gives it priority over the routine snapshots of other members.
func (v *saver) hurry() {
	v.slot.hurry()
	v.wakeUp()
}

// join requests a snapshot, and returns a handle to wait on. If a snapshot is already requested or in progress, it
// returns the handle for that one.
func (v *saver) join(withState bool) *attempt {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.attempt == nil {
		v.attempt = &attempt{done: make(chan struct{})}
		v.schedule.Ask(withState)
	}
	v.hurry()
	return v.attempt
}

// begin reports whether to take a snapshot now. If not, it returns how long to wait before asking again.
func (v *saver) begin(
	applied raft.Index, newest raft.SnapshotMeta,
) (begins, withState bool, wait time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.now()
	switch v.schedule.Next(now, applied, newest) {
	case member.SaveBegin:
		if v.attempt == nil {
			v.attempt = &attempt{done: make(chan struct{})}
		}
		return true, v.schedule.WithState(), 0
	case member.SaveExists:
		v.settle(newest, nil)
	}
	at, ok := v.schedule.Deadline()
	if !ok {
		v.wakeAt = never
		return false, false, never
	}
	v.wakeAt = max(at, now)
	return false, false, v.wakeAt - now
}

// settle passes the result of a snapshot to the callers that wait for it. The caller must hold v.mu.
func (v *saver) settle(meta raft.SnapshotMeta, err error) {
	if v.attempt != nil {
		v.attempt.meta, v.attempt.err = meta, err
		close(v.attempt.done)
		v.attempt = nil
	}
}

// end records the result of a snapshot attempt, and returns the backoff before the next. orphaned is non-nil if a
// stalled backup restore is blocking snapshots. See [member.SaveSchedule.End].
func (v *saver) end(
	meta raft.SnapshotMeta, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.settle(meta, err)
	if v.failure == nil {
		v.failedAt = v.now()
	}
	v.failure, v.failsFor = err, v.now()-v.failedAt
	if postponed(err) {
		v.failure = nil
	}
	return v.schedule.End(v.now(), err)
}

// runSaver takes the snapshots that are due. A failed snapshot is retried for as long as it stays due; only a panic in
// the state machine fails the member.
func (s *Snapshotter) runSaver() {
	for s.life.Err() == nil {
		if to := s.saver.skipTo.Swap(nil); to != nil {
			s.skip(*to)
			continue
		}
		newest, _ := s.o.Store.Newest()
		begins, withState, wait := s.saver.begin(s.o.Applied(), newest)
		if !begins {
			s.o.Shared.alarms.set(&s.saver.task, wait)
			return
		}
		s.saver.unsaved.Store(true)
		meta, err := s.save(withState)
		s.saver.unsaved.Store(err != nil)
		pause, orphaned := s.saver.end(meta, err)
		if err != nil && s.life.Err() == nil {
			s.onSaveError(err, pause, orphaned)
		}
	}
}

// postponed reports whether a snapshot merely has to wait, because the member is restoring a backup or catching up.
// Such an error does not count as a failure.
func postponed(err error) bool {
	return errors.As(err, new(*apply.RestoringError)) || errors.Is(err, apply.ErrCatchingUp)
}

// onSaveError logs a failed snapshot attempt, unless it was only postponed. If a stalled backup restore is the cause,
// it aborts the restore.
func (s *Snapshotter) onSaveError(err error, pause time.Duration, orphaned *apply.RestoringError) {
	switch {
	case orphaned != nil:
		s.log.Warn("raft: aborting a restore that makes no progress; the member that started it may "+
			"have stopped", "index", uint64(orphaned.First))
		s.abandon(orphaned.ID)
	case !postponed(err):
		s.log.Error("raft: snapshot failed, will retry", "error", err, "after", pause)
	}
}

// Snapshot takes a snapshot that covers at least the given index, which must already be applied. If withState is true,
// the snapshot must contain the state machine's data, and not only metadata. A snapshot in progress is reused if it
// meets these requirements.
func (s *Snapshotter) Snapshot(
	ctx context.Context, want raft.Index, withState bool,
) (raft.SnapshotMeta, error) {
	for {
		a := s.saver.join(withState)
		var err error
		select {
		case <-a.done:
			err = a.err
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.life.Done():
		}
		if cause := context.Cause(s.life); cause != nil {
			err = cause
		}
		if err != nil {
			return raft.SnapshotMeta{}, err
		}
		if a.meta.Last.Index >= want && !(withState && a.meta.Mark) {
			// The member and the other callers of this attempt have the same configuration.
			meta := a.meta
			meta.Configuration = meta.Configuration.Clone()
			return meta, nil
		}
	}
}
