package snapshotter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// saver takes snapshots of the member's own state, one at a time.
type saver struct {
	now   func() time.Duration
	wake  chan struct{} // capacity 1
	ended chan struct{} // closed when the goroutine has ended

	savesState atomic.Bool

	mu       sync.Mutex
	schedule *member.SaveSchedule
	attempt  *attempt      // the one that callers wait for; nil: none
	wakeAt   time.Duration // when the goroutine looks at the schedule again by itself
}

// attempt is one attempt to take a snapshot. The outcome is set when done is closed.
type attempt struct {
	done chan struct{}
	meta raft.SnapshotMeta
	err  error
}

func newSaver(o *Options, from raft.SnapshotMeta) saver {
	s := member.NewSaveSchedule(o.Policy, o.Marks, o.Seed, o.Now(), from)
	return saver{now: o.Now, wake: make(chan struct{}, 1), ended: make(chan struct{}), schedule: s}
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
	s.saver.wakeUp()
}

// Offer makes a snapshot due that another member can install.
func (s *Snapshotter) Offer() {
	s.saver.mu.Lock()
	s.saver.schedule.Offer()
	s.saver.mu.Unlock()
	s.saver.wakeUp()
}

// Saving reports whether a snapshot is being taken.
func (s *Snapshotter) Saving() bool {
	s.saver.mu.Lock()
	defer s.saver.mu.Unlock()
	return s.saver.schedule.Working()
}

// SavingState reports whether a snapshot is being taken that other members can install.
func (s *Snapshotter) SavingState() bool { return s.saver.savesState.Load() }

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

// covered notes that a snapshot is durable, see [member.SaveSchedule.Covered].
func (v *saver) covered(newest raft.SnapshotMeta, bytes int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.schedule.Covered(v.now(), newest, bytes)
}

func (v *saver) wakeUp() {
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// join requests a snapshot, or joins the attempt that is requested or in progress.
func (v *saver) join(withState bool) *attempt {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.attempt == nil {
		v.attempt = &attempt{done: make(chan struct{})}
		v.schedule.Ask(withState)
	}
	v.wakeUp()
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
	v.wakeAt = now + time.Hour
	if at, ok := v.schedule.Deadline(); ok {
		v.wakeAt = max(at, now)
	}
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
	return v.schedule.End(v.now(), err)
}

// runSaver takes snapshots. A failure is retried for as long as the policy wants one; only a panic
// in the state machine fails the member.
func (s *Snapshotter) runSaver() {
	defer close(s.saver.ended)
	defer s.o.Fail(errGoexit)
	defer s.o.Recover("saver")
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.life.Done():
			return
		case <-s.saver.wake:
		case <-timer.C:
		}
		for {
			newest, _ := s.o.Store.Newest()
			begins, withState, wait := s.saver.begin(s.o.Applied(), newest)
			if !begins {
				timer.Reset(wait)
				break
			}
			meta, err := s.save(withState)
			pause, orphaned := s.saver.end(meta, err)
			if err != nil && s.life.Err() == nil {
				s.onSaveError(err, pause, orphaned)
			}
		}
	}
}

// onSaveError logs why no snapshot was taken, unless a restore is the reason: none can be taken
// while one is in progress. A restore that nobody continues is aborted.
func (s *Snapshotter) onSaveError(err error, pause time.Duration, orphaned *apply.RestoringError) {
	var restoring *apply.RestoringError
	switch {
	case orphaned != nil:
		s.log.Warn("raft: aborting a restore that makes no progress; the member that started it may "+
			"have stopped", "index", uint64(orphaned.First))
		s.abandon(orphaned.ID)
	case !errors.As(err, &restoring) && !errors.Is(err, apply.ErrCatchingUp):
		s.log.Error("raft: snapshot failed, will retry", "error", err, "after", pause)
	}
}

// save takes one snapshot of everything that is applied.
func (s *Snapshotter) save(withState bool) (raft.SnapshotMeta, error) {
	s.saver.savesState.Store(withState)
	defer s.saver.savesState.Store(false)
	begun := s.o.Now()
	cut, err := s.pin(withState)
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	release := sync.OnceFunc(cut.Saver.Release)
	defer release()
	w, err := s.o.Store.Create(cut.Meta())
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	defer w.Abort() // does nothing after Commit
	if withState {
		s.log.Info("raft: taking a snapshot", "last", cut.Last.String())
	}
	if len(cut.Sessions) > 0 {
		if err := w.AddSessions(cut.Sessions); err != nil {
			return raft.SnapshotMeta{}, err
		}
	}
	err = cut.Saver.Save(s.life, w)
	if err == nil {
		err = s.life.Err() // an interrupted Save may have returned early, without an error
	}
	if err != nil {
		return raft.SnapshotMeta{}, fmt.Errorf("the state machine failed to save its state at %v: %w",
			cut.Last, err)
	}
	release() // Commit may take long, and the state machine may hold much memory for the saver
	meta, err := w.Commit()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	s.log.Info("raft: took a snapshot", "last", meta.Last.String(), "bytes", meta.Bytes,
		"files", meta.Files)
	if withState {
		s.o.Took(s.o.Now() - begun)
	}
	s.saver.covered(meta, cut.Bytes)
	s.o.Listener.SnapshotSaved(meta)
	s.collect()
	return meta, nil
}

// pin waits until the applier has made a cut, or has ended. It does not stop waiting earlier,
// because whoever receives the cut must release it.
func (s *Snapshotter) pin(withState bool) (cut apply.Cut, err error) {
	taken := make(chan struct{})
	s.applier.Pin(withState, func(c apply.Cut, e error) {
		cut, err = c, e
		close(taken)
	})
	select {
	case <-taken:
		return cut, err
	case <-s.applier.Ended():
	}
	select {
	case <-taken:
		return cut, err
	default:
		return apply.Cut{}, context.Cause(s.life)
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
