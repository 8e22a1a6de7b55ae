package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// SharedStore is a log store for many groups. It rejects an invalid write of one group without failing the others, and
// it frees space in the background.
type SharedStore interface {
	shard.Admitter
	// Reclaim runs one increment of the log's garbage collection. It returns the groups that should compact their logs,
	// and whether work remains. See [logmanager.Shared.Reclaim].
	Reclaim() (shed []raft.GroupID, more bool, err error)
	// Purge starts erasing the entries of removed groups. See [logmanager.Shared.Purge].
	Purge() bool
}

// writer is the queue of writes to the log, and the goroutine that makes them durable.
type writer struct {
	engine *Engine
	// shared is the log store if it serves many groups, and otherwise nil.
	shared SharedStore
	wake   signal
	ended  chan struct{}
	room   room

	mu     sync.Mutex
	queued shard.Batch[shardMember]
	// jobs are the functions to run once the queued writes are durable. See Engine.AfterWrites.
	jobs []func()
	// queuedAt is when the oldest write that is still in the queue was added.
	queuedAt time.Duration
	// batchAt is when the oldest write of the batch in progress was queued. It is shard.Never while nothing is being
	// written.
	batchAt atomic.Int64

	syncs, writes atomic.Uint64
	// busy is the duration of all writes, and bytes is the size of their entries.
	busy, bytes atomic.Int64

	// The remaining fields belong to the writer's goroutine.
	batch shard.Batch[shardMember]
	probe *time.Timer

	// purgeAt is when to next ask the store to erase the entries of removed groups.
	purgeAt time.Duration
}

const (
	// probePause is how often the writer polls the store's free space while it is low, and how often it retries a write
	// that failed for lack of space or open files.
	probePause = 250 * time.Millisecond
	// checkPause is how often the writer checks that the log still exists. It bounds how long a member keeps
	// acknowledging entries after its log files were deleted.
	checkPause = time.Second
	// purgeCheck is how often the writer asks the store to erase the entries of removed groups. purgePause is the
	// minimum time between two erasures, because each may copy the whole log. See docs/cluster/GUIDE.md.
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

// add queues the log writes of all members in s. It does not wait for the disk.
func (w *writer) add(s *shard.Shard[shardMember]) {
	w.mu.Lock()
	if len(w.queued.Writes) == 0 {
		w.queuedAt = w.engine.now()
	}
	s.TakeWrites(&w.queued)
	w.mu.Unlock()
	w.wake.send()
}

// oldest returns when the oldest unfinished write was queued, or [shard.Never] if there is none.
func (w *writer) oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := time.Duration(w.batchAt.Load())
	if len(w.queued.Writes) > 0 {
		return min(at, w.queuedAt)
	}
	return at
}

// WriteTotals returns the duration and the number of all syncs of the log, and the size of their entries.
func (e *Engine) WriteTotals() (busy time.Duration, syncs, bytes uint64) {
	return time.Duration(e.writer.busy.Load()), e.writer.syncs.Load(), uint64(e.writer.bytes.Load())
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

// run implements group commit: the writes that are queued during one batch form the next batch.
//
// An error stops all members, because a failed sync leaves the disk in an unknown state. Only [logmanager.ErrAgain] is
// retried, because it leaves a known state.
func (w *writer) run() {
	// Delay the first poll of the free disk space, so that the store has had time to measure it.
	w.probe = time.NewTimer(probePause)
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
			// Measure the free space even without writes, because other programs may fill or free the disk.
			w.measure()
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

// flush writes the queued batch, and then runs the queued jobs.
func (w *writer) flush() error {
	w.mu.Lock()
	w.batch.Take(&w.queued)
	if len(w.batch.Writes) > 0 {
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

// commit makes a batch durable, and notifies its members.
func (w *writer) commit(b *shard.Batch[shardMember]) error {
	if w.shared != nil {
		b.Admit(w.shared, func(s shardMember, err error) {
			s.member.Fail(fmt.Errorf("write to the log: %w", err))
		})
	}
	begun := w.engine.now()
	if err := w.write(w.forStore(b.Writes)); err != nil {
		return err
	}
	took := w.engine.now() - begun
	w.engine.o.Synced(took, slices.ContainsFunc(b.Writes, func(w logmanager.Write) bool { return len(w.Entries) > 0 }))
	w.busy.Add(int64(took))
	w.bytes.Add(b.Bytes)
	w.syncs.Add(1)
	w.writes.Add(uint64(len(b.Writes)))
	w.measure()
	w.room.settle(b.Bytes)
	for i, s := range b.Members {
		s.written.Store(b.Writes[i].Seq)
		if !s.member.AwaitsWritten() {
			continue
		}
		// Run the member's event loop on this goroutine only if that can't delay another group or the rest of the
		// batch.
		if w.shared == nil && i == len(b.Members)-1 {
			s.Serve(s.Wake)
		} else {
			s.Wake()
		}
	}
	return nil
}

// forStore returns the argument for the store's Write. The entries of a write are those of its member's cache, so a store that the
// program may have written gets copies, which it may change. The entries' data stays shared.
func (w *writer) forStore(writes []logmanager.Write) []logmanager.Write {
	if _, isBuiltIn := w.engine.o.Store.(*logmanager.Segments); isBuiltIn || w.shared != nil {
		return writes
	}
	writes = slices.Clone(writes)
	for i := range writes {
		writes[i].Entries = slices.Clone(writes[i].Entries)
	}
	return writes
}

// write passes the writes to the store. It retries while the store lacks disk space or file descriptors.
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
			// Give up on the write at shutdown. No caller sees this error, because the members have already stopped.
			return raft.ErrStopped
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

// purge asks the shared log to start erasing the entries of removed groups, unless it has asked recently.
func (w *writer) purge() {
	now := w.engine.now()
	if w.shared == nil || now < w.purgeAt {
		return
	}
	w.purgeAt = now + purgeCheck
	if w.shared.Purge() {
		w.purgeAt = now + purgePause
	}
}

// check returns an error if the log would be missing after a restart, for instance because its files were deleted.
func (w *writer) check() error {
	if store, ok := w.engine.o.Store.(logmanager.CheckedStore); ok {
		return store.Check()
	}
	return nil
}
