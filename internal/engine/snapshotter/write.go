package snapshotter

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	// machinePatience is how long a state machine may stall during a snapshot. After that, it gives up its concurrency
	// slot, so that other groups can take snapshots.
	machinePatience = time.Second
	// A group that has applied busyBytes of entries since its last snapshot goes ahead of other groups' periodic
	// snapshots.
	busyBytes = 1 << 20
)

// save takes a snapshot of the applied state. It waits if too many other groups are taking snapshots.
func (s *Snapshotter) save(withState bool) (raft.SnapshotMeta, error) {
	s.saver.savesState.Store(withState)
	defer s.saver.savesState.Store(false)
	defer s.watchSave()()
	slot := &s.saver.slot
	defer slot.release()
	if s.Uncovered() >= busyBytes {
		slot.hurry()
	}
	if err := slot.hold(s.life, machinePatience); err != nil {
		return raft.SnapshotMeta{}, err
	}
	begun := s.o.Now()
	cut, err := s.pin(withState)
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	p := s.newPace(&cut)
	meta, _, err := s.write(&cut, p, withState)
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
	if s.o.Saved != nil {
		s.o.Saved(meta, cut.Bytes)
	}
	s.collect(p.freed)
	return meta, nil
}

// watchSave makes the watchdog follow a save, until end is called. The save waits for a state machine that is restoring, so the
// bytes of a restore count too.
func (s *Snapshotter) watchSave() (end func()) {
	watch := s.o.Watchdog.Watch("saving a snapshot", s.o.Loaded.Load)
	s.saver.slot.watch = watch
	s.saver.watch.Store(watch)
	return func() {
		watch.End()
		s.saver.slot.watch = nil
		s.saver.watch.Store(nil)
	}
}

// countable is a [snapshot.Writer] that adds the size of each Write to a counter, even while it only fills its buffer.
type countable interface {
	Count(bytes *atomic.Int64)
}

// write stores a point-in-time view of the state as a snapshot, and releases the view. commits is true if it has
// tried to publish the snapshot, which may then be on the disk even after an error.
func (s *Snapshotter) write(cut *apply.Cut, p *pace, withState bool) (meta raft.SnapshotMeta, commits bool, err error) {
	release := sync.OnceFunc(cut.Saver.Release)
	defer release()
	if err := s.saver.slot.hold(s.life, untilReleased); err != nil {
		return meta, false, err
	}
	w, err := s.o.Store.Create(cut.Meta())
	if err != nil {
		// Free the concurrency slot now. The deferred Saver.Release is user code, and could block other groups'
		// snapshots.
		s.saver.slot.release()
		return meta, false, err
	}
	defer w.Abort() // does nothing after Commit
	if withState {
		s.log.Info("raft: taking a snapshot", "last", cut.Last.String())
	}
	if err := s.fill(w, cut, p); err != nil {
		return meta, false, err
	}
	if inspected, ok := cut.Saver.(extension.LossReporter); ok {
		for _, loss := range inspected.Losses() {
			s.log.Warn("raft: the state would be another one after a restart", "cause", loss)
		}
	}
	// Release the state machine's point-in-time view now. It may use much memory, and w.Commit may take long.
	release()
	if err := s.saver.slot.hold(s.life, untilReleased); err != nil {
		return meta, false, err
	}
	meta, err = w.Commit()
	return meta, true, err
}

// fill writes the client sessions and the state machine's data into a snapshot.
func (s *Snapshotter) fill(w snapshot.Writer, cut *apply.Cut, p *pace) error {
	if err := s.saver.slot.hold(s.life, machinePatience); err != nil {
		return err
	}
	if paced, ok := w.(paceable); ok {
		paced.Pace(p.wrote)
		defer paced.Pace(nil)
	}
	// The writer must not be wrapped, because a Saver may expect the type of its own store's writer.
	watch := s.saver.slot.watch
	if counted, ok := w.(countable); ok {
		counted.Count(&watch.moved)
	} else {
		watch.SetUncounted(true) // for the rest of the save, because Commit may do most of the work
	}
	if store, ok := w.(overlappable); ok {
		store.Overlap(s.newSHA256, s.o.Shared.logIsIdle)
	}
	if sessions := cut.Sessions(); len(sessions) > 0 {
		if err := w.AddSessions(sessions); err != nil {
			return err
		}
	}
	err := cut.Saver.Save(s.life, w)
	if err == nil {
		// Discard the snapshot if the member is stopping. The canceled state machine may have written only a part of
		// it, and still have returned nil.
		err = s.life.Err()
	}
	if err != nil {
		return fmt.Errorf("the state machine failed to save its state at %v: %w", cut.Last, err)
	}
	return nil
}

// pin gets a point-in-time view of the state machine from the goroutine that applies entries. It waits until it has the
// view, or that goroutine has stopped. It takes no context, because giving up early would leak a view that nobody
// releases.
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
