package snapshotter

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// trials coordinates test restores ([apply.Trial]), in which this member temporarily loads a backup into its state
// machine to check that it is readable. It tracks the backups to test, and blocks reads during a test.
type trials struct {
	mu sync.Mutex
	// waiting holds the backup of each Restore call in progress, keyed by [apply.Trial].ID. It is a plain map because
	// sync.Map slows down users' builds.
	waiting map[uint64]*candidate

	// barrier blocks reads while a backup is being tested on the state machine, and is nil otherwise. The channel is
	// closed when reads may continue.
	barrier atomic.Pointer[chan struct{}]
	// holders counts the reads of the state machine in progress, which a test restore of a backup must wait for. See
	// [Snapshotter.HoldState].
	holders atomic.Int64
	// saving is true while the real state is being saved in a snapshot, before a backup is test-restored over it. No
	// entries are applied meanwhile.
	saving atomic.Bool
}

func (t *trials) add(id uint64, c *candidate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting == nil {
		t.waiting = map[uint64]*candidate{}
	}
	t.waiting[id] = c
}

func (t *trials) remove(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.waiting, id)
}

func (t *trials) find(id uint64) *candidate {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting[id]
}

// view returns a view of the backup that waits under the given ID, or nil if there is none or its store has no views. The
// lock keeps the backup from being closed meanwhile, because Restore removes it from t first.
func (t *trials) view(id uint64) snapshot.Staged {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.waiting[id]; c != nil {
		if backup, ok := c.backup.(viewable); ok {
			return backup.View()
		}
	}
	return nil
}

// candidate is the local copy of a backup, which this member test-restores before sending it to the group.
type candidate struct {
	// ctx is canceled when the Restore call for this backup returns, or the member stops.
	ctx context.Context

	// inUse is a lock that is held while the backup is being tested, so that it is not deleted meanwhile. It is a channel,
	// because virtual time would stand still while a goroutine waits for a mutex.
	inUse  chan struct{}
	backup snapshot.Staged
	// verdict caches whether the state machine could load the backup, because that test may be requested more than
	// once.
	verdict *apply.Verdict
	// retries counts how often the test restore of the backup was postponed because reads were in progress.
	retries int
}

func (c *candidate) lock()   { c.inUse <- struct{}{} }
func (c *candidate) unlock() { <-c.inUse }

// discard deletes the local copy of a backup. If the state machine is still reading the copy, it is deleted later in
// the background. Cancel c.ctx first.
func (s *Snapshotter) discard(c *candidate) {
	remove := func() {
		defer c.unlock()
		if err := c.backup.Close(); err != nil {
			s.log.Warn("raft: removing the local copy of a backup failed", "error", err)
		}
	}
	select {
	case c.inUse <- struct{}{}:
		remove()
	default:
		go func() {
			defer s.o.Recover("store of snapshots")
			c.lock()
			remove()
		}()
	}
}

// finishCheck runs v.Finish in the background. It drops the verdict of a check that was canceled, and may have failed
// only for that reason.
func (s *Snapshotter) finishCheck(c *candidate, v *apply.Verdict, done func(*apply.Verdict)) {
	s.o.Go(func() {
		c.lock()
		defer c.unlock()
		if c.ctx.Err() != nil {
			return
		}
		v.Finish(func(final *apply.Verdict) {
			if c.ctx.Err() == nil {
				done(final)
			}
		})
	})
}

// Try checks that the state machine can restore a backup. It does nothing unless Restore was called on this member with
// that backup. The goroutine that applies entries calls it.
func (s *Snapshotter) Try(t apply.Trial) *apply.Verdict {
	c := s.trials.find(t.ID)
	if c == nil {
		return nil
	}
	c.lock()
	defer c.unlock()
	if c.verdict == nil && c.ctx.Err() == nil {
		c.verdict = s.try(c, t)
	}
	if c.ctx.Err() != nil {
		// Report no result for a canceled test restore. It may have failed only because of the cancellation.
		return nil
	}
	return c.verdict
}

func (s *Snapshotter) try(c *candidate, t apply.Trial) *apply.Verdict {
	b := stoppable{c.backup, c.ctx}
	return member.Trial{
		Store: countedStore{s.o.Store, loadCounter{c.ctx, s.o.Loaded}}, Damaged: s.replaceDamaged,
		Save: func() (meta raft.SnapshotMeta, err error) {
			s.trials.saving.Store(true)
			defer s.trials.saving.Store(false)
			s.applier.PinDuring(func() { meta, err = s.Snapshot(c.ctx, s.o.Applied(), true) })
			return meta, err
		},
		Run: func(own snapshot.Reader) *apply.Verdict { return s.runTrial(c, t, b, own) },
	}.Try(t, b)
}

// countedStore is a store whose Verify method shows its progress.
type countedStore struct {
	snapshot.Store
	counter loadCounter
}

// Verify implements snapshot.Store. An export verifies every chunk of the snapshot.
func (s countedStore) Verify(last raft.LogID) error { return s.Export(s.counter, last) }

// runTrial tests a backup by loading it into the state machine, and then restores the member's real state. It blocks
// reads meanwhile.
func (s *Snapshotter) runTrial(
	c *candidate, t apply.Trial, b apply.Snapshot, own snapshot.Reader,
) *apply.Verdict {
	defer s.close(own)
	s.log.Info("raft: trying a backup; reads on this member wait")
	over := make(chan struct{})
	s.trials.barrier.Store(&over)
	var v *apply.Verdict
	if s.awaitReaders(c) {
		v = t.Run(b, own)
		if v == nil {
			// The real state was not restored, so leave reads blocked. They get an error when the member fails.
			return nil
		}
	}
	s.trials.barrier.Store(nil)
	close(over)
	return v
}

// readerPatience is how long a test restore of a backup initially waits for running reads to finish, as a multiple of
// Options.ReadPoll.
const readerPatience = 10

// awaitReaders waits for running reads to finish before a backup is tested, and returns false on a timeout. The timeout
// prevents a deadlock: the test blocks commands and new reads, which a running read may be waiting for. It doubles with
// each attempt.
//
// Only a Query is counted as running. The first wait is for the callers of Read, who then use the state directly.
func (s *Snapshotter) awaitReaders(c *candidate) bool {
	left := (readerPatience * s.o.ReadPoll) << min(c.retries, 16)
	for wait := s.o.ReadGrace; left > 0; wait = s.o.ReadPoll {
		left -= wait
		select {
		case <-time.After(wait):
		case <-c.ctx.Done():
			return false
		case <-s.life.Done():
			return false
		}
		if s.trials.holders.Load() == 0 {
			return true
		}
	}
	c.retries++
	s.log.Info("raft: the trial restore of a backup is postponed, because a Query is still running")
	return false
}

// AwaitState blocks while the state machine temporarily contains a backup under test instead of its real state.
func (s *Snapshotter) AwaitState(ctx context.Context) error {
	for {
		over := s.trials.barrier.Load()
		if over == nil {
			return nil
		}
		select {
		case <-*over:
		case <-ctx.Done():
			return fmt.Errorf("%w: this member is trying a backup", ctx.Err())
		case <-s.life.Done():
			return context.Cause(s.life)
		}
	}
}

// HoldState waits until the state machine is not being used to test a backup. It then keeps any such test from starting
// until ReleaseState is called.
func (s *Snapshotter) HoldState(ctx context.Context) error {
	for {
		// Count this read before checking the barrier. A test restore sets the barrier before checking the count, so at
		// least one side sees the other.
		s.trials.holders.Add(1)
		if s.trials.barrier.Load() == nil {
			return nil
		}
		s.ReleaseState()
		if err := s.AwaitState(ctx); err != nil {
			return err
		}
	}
}

// ReleaseState marks the end of a read of the state machine. Call it once after each successful HoldState.
func (s *Snapshotter) ReleaseState() { s.trials.holders.Add(-1) }
