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

// trials tracks the backups that wait for a trial restore ([apply.Trial]), and blocks reads of the state during a
// trial.
type trials struct {
	mu sync.Mutex
	// waiting has a candidate for each call of Restore, by [apply.Trial].ID. It is not a sync.Map, because every
	// importer of package node would have to compile that type again.
	waiting map[uint64]*candidate

	barrier atomic.Pointer[chan struct{}] // non-nil during a trial; closed when the state may be read again
	holders atomic.Int64                  // the number of reads in progress, see [Snapshotter.HoldState]
	saving  atomic.Bool                   // the applier is blocked on the snapshot that precedes a trial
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

// candidate is the local copy of a backup that is to be restored as a trial.
type candidate struct {
	ctx context.Context // canceled when Restore returns or the member stops

	mu      sync.Mutex // held during a trial
	backup  snapshot.Staged
	verdict *apply.Verdict // the cached result, because the entries of a trial may be repeated
	retries int            // how often the trial was postponed because reads were in progress
}

// discard removes a candidate whose context has ended. It does not wait for a trial that is in
// progress, because the state machine may take long.
func (s *Snapshotter) discard(c *candidate) {
	remove := func() {
		defer c.mu.Unlock()
		if err := c.backup.Close(); err != nil {
			s.log.Warn("raft: removing the local copy of a backup failed", "error", err)
		}
	}
	if c.mu.TryLock() {
		remove()
		return
	}
	go func() {
		c.mu.Lock()
		remove()
	}()
}

// Try performs a trial restore, if this member has requested it. The applier calls it.
func (s *Snapshotter) Try(t apply.Trial) *apply.Verdict {
	c := s.trials.find(t.ID)
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.verdict == nil && c.ctx.Err() == nil {
		c.verdict = s.try(c, t)
	}
	if c.ctx.Err() != nil {
		return nil // the state machine may have failed only because of the cancellation
	}
	return c.verdict
}

func (s *Snapshotter) try(c *candidate, t apply.Trial) *apply.Verdict {
	b := stoppable{c.backup, c.ctx}
	return member.Trial{
		Store: s.o.Store, Damaged: s.replaceDamaged,
		Save: func() (meta raft.SnapshotMeta, err error) {
			s.trials.saving.Store(true)
			defer s.trials.saving.Store(false)
			s.applier.PinDuring(func() { meta, err = s.Snapshot(c.ctx, s.o.Applied(), true) })
			return meta, err
		},
		Run: func(own snapshot.Reader) *apply.Verdict { return s.runTrial(c, t, b, own) },
	}.Try(t, b)
}

// runTrial performs the trial restore, and blocks reads while the state machine contains the backup.
func (s *Snapshotter) runTrial(
	c *candidate, t apply.Trial, b apply.Snapshot, own snapshot.Reader,
) *apply.Verdict {
	defer s.close(own)
	s.log.Info("raft: trying a backup; reads on this member wait")
	over := make(chan struct{})
	s.trials.barrier.Store(&over)
	var v *apply.Verdict
	if s.awaitReaders(c) {
		if v = t.Run(b, own); v == nil {
			return nil // the member fails, which also fails the blocked reads
		}
	}
	s.trials.barrier.Store(nil)
	close(over)
	return v
}

// readerPatience is how long the first attempt of a trial waits for reads to finish, in units of Options.ReadGrace.
const readerPatience = 10

// awaitReaders waits for the reads in progress, and reports whether they have finished. A read may itself wait for a
// command or for another read, both of which the trial restore blocks. To avoid that deadlock, awaitReaders times out,
// and waits twice as long on the next attempt.
func (s *Snapshotter) awaitReaders(c *candidate) bool {
	for range readerPatience << min(c.retries, 16) {
		select {
		case <-time.After(s.o.ReadGrace):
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

// AwaitState blocks while the state machine contains a backup that is being restored as a trial.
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

// HoldState is like AwaitState, and also keeps the next trial restore from beginning until ReleaseState is called.
func (s *Snapshotter) HoldState(ctx context.Context) error {
	for {
		s.trials.holders.Add(1) // increment first: a trial sets the barrier, and then reads this count
		if s.trials.barrier.Load() == nil {
			return nil
		}
		s.ReleaseState()
		if err := s.AwaitState(ctx); err != nil {
			return err
		}
	}
}

// ReleaseState ends a successful call of HoldState.
func (s *Snapshotter) ReleaseState() { s.trials.holders.Add(-1) }
