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

	mu       sync.Mutex
	schedule *member.SaveSchedule
	attempt  *attempt      // the one that callers wait for; nil: none
	wakeAt   time.Duration // when the task looks at the schedule again by itself
	// failure is that of the last attempt, if all since the one at failedAt have failed.
	failure            error
	failedAt, failsFor time.Duration
}

// attempt is one attempt to take a snapshot. The outcome is set when done is closed.
type attempt struct {
	done chan struct{}
	meta raft.SnapshotMeta
	err  error
}

func newSaver(o *Options, from raft.SnapshotMeta) saver {
	s := member.NewSaveSchedule(o.Policy, o.Marks, o.Seed, o.Now(), from)
	return saver{now: o.Now, schedule: s}
}

// Applied reports the last index that was applied, and the bytes of all entries applied since the
// start. The applying goroutine calls it.
func (s *Snapshotter) Applied(applied raft.Index, bytes int64) {
	v := &s.saver
	v.mu.Lock()
	v.schedule.Applied(applied, bytes)
	at, timed := v.schedule.Deadline()
	due := v.schedule.Due(v.now()) || timed && at < v.wakeAt
	v.mu.Unlock()
	if due {
		v.wakeUp()
	}
}

// Save makes a snapshot due, unless the newest one covers everything that is applied.
func (s *Snapshotter) Save() {
	s.saver.mu.Lock()
	s.saver.schedule.Replace()
	s.saver.mu.Unlock()
	s.saver.hurry()
}

// Offer makes a snapshot due that another member can install.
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

// SavingState reports whether a snapshot is being taken that other members can install.
func (s *Snapshotter) SavingState() bool { return s.saver.savesState.Load() }

// Unsaved reports whether a snapshot of any kind is being taken, or the last attempt has failed.
func (s *Snapshotter) Unsaved() bool { return s.saver.unsaved.Load() }

// Failure returns why the last attempt to take a snapshot has failed, and how long after the first
// failure in a row that was.
func (s *Snapshotter) Failure() (time.Duration, error) {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.failsFor, s.saver.failure
}

// Uncovered returns what [member.SaveSchedule.Uncovered] does.
func (s *Snapshotter) Uncovered() int64 {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Uncovered()
}

// replaceDamaged makes another snapshot due if the store has dropped the newest one.
func (s *Snapshotter) replaceDamaged() {
	newest, _ := s.o.Store.Newest()
	s.saver.mu.Lock()
	damaged := s.saver.schedule.CheckNewest(newest.Last.Index)
	s.saver.mu.Unlock()
	if damaged {
		s.saver.wakeUp()
	}
}

// covered records that a snapshot is durable, see [member.SaveSchedule.Covered].
func (v *saver) covered(newest raft.SnapshotMeta, bytes int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.schedule.Covered(v.now(), newest, bytes)
}

// hurry wakes the saver for a snapshot that somebody waits for.
func (v *saver) hurry() {
	v.slot.hurry()
	v.wakeUp()
}

// join requests a snapshot, or joins the attempt that is requested or in progress.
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

// begin reports whether to take a snapshot now. If not, it returns when to ask again.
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

// settle completes the attempt. The caller holds the lock.
func (v *saver) settle(meta raft.SnapshotMeta, err error) {
	if v.attempt != nil {
		v.attempt.meta, v.attempt.err = meta, err
		close(v.attempt.done)
		v.attempt = nil
	}
}

// end completes the attempt and returns what [member.SaveSchedule.End] does.
func (v *saver) end(
	meta raft.SnapshotMeta, err error,
) (pause time.Duration, orphaned *apply.RestoringError) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.settle(meta, err)
	if v.failure == nil {
		v.failedAt = v.now()
	}
	if v.failure, v.failsFor = err, v.now()-v.failedAt; postponed(err) {
		v.failure = nil
	}
	return v.schedule.End(v.now(), err)
}

// runSaver takes snapshots. A failure is retried for as long as the policy wants one; only a panic
// in the state machine fails the member.
func (s *Snapshotter) runSaver() {
	for s.life.Err() == nil {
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

// postponed reports whether an error only says that no snapshot can be taken yet.
func postponed(err error) bool {
	return errors.As(err, new(*apply.RestoringError)) || errors.Is(err, apply.ErrCatchingUp)
}

// onSaveError logs why no snapshot was taken, unless a restore is the reason: none can be taken
// while one is in progress. A restore that nobody continues is aborted.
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

// Snapshot takes a snapshot that covers at least the index want, which must be applied, and that
// has the state if the caller needs it. It joins the attempt in progress if that is enough.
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
			return a.meta, nil
		}
	}
}
