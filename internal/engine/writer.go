package engine

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// SharedStore is a store for many groups. It spares the others when one writes what it must not,
// and has work to do before it can free space.
type SharedStore interface {
	shard.Admitter
	// Reclaim is [logmanager.Shared.Reclaim].
	Reclaim() (shed []raft.GroupID, more bool, err error)
	// Purge is [logmanager.Shared.Purge].
	Purge() bool
}

// writer is the queue of writes to the log, and the goroutine that makes them durable.
type writer struct {
	engine *Engine
	shared SharedStore // nil: the store is none
	wake   signal
	ended  chan struct{}
	room   room

	mu       sync.Mutex
	queued   shard.Batch[seated]
	jobs     []func()      // each has a caller that waits
	queuedAt time.Duration // of the first write in queued
	batchAt  atomic.Int64  // when the first write in batch was queued; Never: it is empty

	syncs, writes atomic.Uint64

	// These belong to the goroutine.
	batch shard.Batch[seated]
	probe *time.Timer

	purgeAt time.Duration // when the store is next asked to purge
}

const (
	// probePause is how often the writer asks a store for its room while there is little, and repeats
	// a write while there is none.
	probePause = 250 * time.Millisecond
	// checkPause is how long a member acknowledges entries at most after its log was removed.
	checkPause = time.Second
	// The store is asked every purgeCheck to purge the bytes of removed groups. That may copy the
	// whole log, so purgePause lies between two purges. The manual states it.
	purgeCheck = time.Minute
	purgePause = 14 * time.Minute
)

func (w *writer) start(e *Engine) {
	w.engine, w.wake, w.ended = e, newSignal(), make(chan struct{})
	w.shared, w.room.shared = e.o.Store.(SharedStore)
	w.purgeAt = e.now() + purgeCheck
	w.batchAt.Store(int64(shard.Never))
	w.room.measured.Store(math.MaxInt64)
	e.running.Go(func() {
		defer close(w.ended)
		guard("the log writer", w.run, e.o.Failed)
	})
}

// add queues the writes of a shard. It does not wait for the disk.
func (w *writer) add(s *shard.Shard[seated]) {
	w.mu.Lock()
	if len(w.queued.Writes) == 0 {
		w.queuedAt = w.engine.now()
	}
	s.TakeWrites(&w.queued)
	w.mu.Unlock()
	w.wake.send()
}

// oldest returns when the oldest write was queued that is not durable, or [shard.Never].
func (w *writer) oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := time.Duration(w.batchAt.Load())
	if len(w.queued.Writes) > 0 {
		return min(at, w.queuedAt)
	}
	return at
}

// AfterWrites runs f in the goroutine that writes the log, once all queued writes are durable. It
// returns f's error, or [raft.ErrStopped] if the engine has stopped or failed first.
func (e *Engine) AfterWrites(f func() error) error {
	w, result := &e.writer, make(chan error, 1)
	w.mu.Lock()
	w.jobs = append(w.jobs, func() { result <- f() })
	w.mu.Unlock()
	w.wake.send()
	select {
	case err := <-result:
		return err
	case <-w.ended:
		if len(result) > 0 {
			return <-result
		}
		return raft.ErrStopped
	}
}

// run writes in order. The next batch is what was queued while the last one was being written: that
// is all there is to group commit.
//
// After an error all members fail. Nothing is retried, because nobody knows what a failed sync has
// left on disk. The exception is [logmanager.ErrAgain]: the store stopped at a defined place.
func (w *writer) run() {
	w.probe = time.NewTimer(probePause) // by then the store has looked at its disk
	defer w.probe.Stop()
	check := time.NewTicker(checkPause)
	defer check.Stop()
	var err error
	for stopped := false; err == nil && !stopped; {
		select {
		case <-w.engine.stopping:
			stopped, err = true, w.flush()
		case <-w.wake:
			err = w.flush()
		case <-w.probe.C:
			w.measure()
		case <-check.C:
			w.measure() // other programs use the disk, too
			w.purge()
			err = w.check()
		}
		if err == nil {
			err = w.reclaim()
		}
	}
	if err != nil {
		w.engine.o.Failed(err)
	}
}

// flush does all that is queued.
func (w *writer) flush() error {
	w.mu.Lock()
	if w.batch.Take(&w.queued); len(w.batch.Writes) > 0 {
		w.batchAt.Store(int64(w.queuedAt))
	}
	jobs := w.jobs
	w.jobs = nil
	w.mu.Unlock()
	if len(w.batch.Writes) > 0 {
		if err := w.commit(&w.batch); err != nil {
			return fmt.Errorf("write to the log: %w", err)
		}
		w.batch.Reset()
		w.batchAt.Store(int64(shard.Never))
	}
	for _, job := range jobs {
		job()
	}
	return nil
}

// commit makes a batch durable, and tells its members.
func (w *writer) commit(b *shard.Batch[seated]) error {
	if w.shared != nil {
		b.Admit(w.shared, func(s seated, err error) {
			s.member.Fail(fmt.Errorf("write to the log: %w", err))
		})
	}
	begun := w.engine.now()
	if err := w.write(b.Writes); err != nil {
		return err
	}
	w.engine.o.Synced(w.engine.now() - begun)
	w.syncs.Add(1)
	w.writes.Add(uint64(len(b.Writes)))
	w.measure()
	w.room.settle(b.Bytes)
	for i, s := range b.Members {
		s.written.Store(b.Writes[i].Seq)
		if !s.member.AwaitsWritten() {
			continue
		}
		if w.shared == nil && i == len(b.Members)-1 { // else other groups wait for the writer
			s.Serve(s.Wake)
		} else {
			s.Wake()
		}
	}
	return nil
}

// write has the store carry out the writes. While the store lacks space or open files, it retries.
func (w *writer) write(writes []logmanager.Write) error {
	o := &w.engine.o
	err := o.Store.Write(writes)
	if !errors.Is(err, logmanager.ErrAgain) {
		return err
	}
	begun := time.Now()
	o.Logger.Warn("raft: can't write to the log, will retry; nothing is lost; free some disk space, "+
		"or raise the limit of open files", "error", err)
	for ; errors.Is(err, logmanager.ErrAgain); err = o.Store.Write(writes) {
		if errors.Is(err, raft.ErrDiskFull) {
			w.setRoom(0)
		}
		select {
		case <-w.engine.stopping:
			return raft.ErrStopped // nobody sees it: the members have ended already
		case <-time.After(probePause):
		}
		w.compactAhead()
		if err := w.reclaim(); err != nil {
			return err
		}
	}
	if err == nil {
		o.Logger.Info("raft: writing to the log works again", "after", time.Since(begun))
	}
	return err
}

// purge begins to erase the bytes of removed groups, if that is due.
func (w *writer) purge() {
	now := w.engine.now()
	if w.shared == nil || now < w.purgeAt {
		return
	}
	if w.purgeAt = now + purgeCheck; w.shared.Purge() {
		w.purgeAt = now + purgePause
	}
}

// check returns an error if a restart would not find the log.
func (w *writer) check() error {
	if store, ok := w.engine.o.Store.(logmanager.CheckedStore); ok {
		return store.Check()
	}
	return nil
}
