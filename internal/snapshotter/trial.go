package snapshotter

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// trials are the backups that wait for an [apply.Trial], and what keeps readers out during one.
type trials struct {
	waiting sync.Map                      // *candidate by [apply.Trial].ID, one for each Restore
	barrier atomic.Pointer[chan struct{}] // closed when the state may be read again; nil: it may
	begun   atomic.Uint64
}

// candidate is the local copy of a backup.
type candidate struct {
	ctx context.Context // ends with the call of Restore, or with the member

	mu      sync.Mutex // held during a trial
	backup  snapshot.Staged
	verdict *apply.Verdict // kept, because the entries of a trial may be repeated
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

// Try carries out a trial if this member has asked for it. The applying goroutine calls it.
func (s *Snapshotter) Try(t apply.Trial) *apply.Verdict {
	found, _ := s.trials.waiting.Load(t.ID)
	c, ok := found.(*candidate)
	if !ok {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.verdict == nil && c.ctx.Err() == nil {
		c.verdict = s.try(c.ctx, t, stoppable{c.backup, c.ctx})
	}
	if c.ctx.Err() != nil {
		return nil // an error of the state machine says nothing about the backup
	}
	return c.verdict
}

func (s *Snapshotter) try(ctx context.Context, t apply.Trial, b apply.Snapshot) *apply.Verdict {
	return member.Trial{
		Store: s.o.Store, Damaged: s.replaceDamaged,
		Save: func() (meta raft.SnapshotMeta, err error) {
			s.applier.PinDuring(func() { meta, err = s.Snapshot(ctx, s.o.Applied(), true) })
			return meta, err
		},
		Run: func(own snapshot.Reader) *apply.Verdict { return s.runTrial(t, b, own) },
	}.Try(t, b)
}

// runTrial keeps readers out while the state machine holds the backup.
func (s *Snapshotter) runTrial(
	t apply.Trial, b apply.Snapshot, own snapshot.Reader,
) *apply.Verdict {
	defer s.close(own)
	s.log.Info("raft: trying a backup; reads on this member wait")
	over := make(chan struct{})
	s.trials.barrier.Store(&over)
	select {
	case <-time.After(s.o.ReadGrace):
	case <-s.life.Done():
		return nil
	}
	s.trials.begun.Add(1)
	v := t.Run(b, own)
	if v != nil { // otherwise the member fails, and the readers with it
		s.trials.barrier.Store(nil)
		close(over)
	}
	return v
}

// AwaitState waits while the state machine holds a backup on trial. What is read from it afterwards
// is the group's state for as long as [Snapshotter.Trials] returns the same number.
func (s *Snapshotter) AwaitState(ctx context.Context) (trials uint64, err error) {
	for {
		trials = s.Trials()
		over := s.trials.barrier.Load()
		if over == nil {
			return trials, nil
		}
		select {
		case <-*over:
		case <-ctx.Done():
			return 0, fmt.Errorf("%w: this member is trying a backup", ctx.Err())
		case <-s.life.Done():
			return 0, context.Cause(s.life)
		}
	}
}

// Trials returns how often the state machine was given a backup on trial.
func (s *Snapshotter) Trials() uint64 { return s.trials.begun.Load() }
