//go:build go1.27

package raft

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
)

// Snapshot takes a snapshot and compacts the log. It fails with [ErrNothingNewToSnapshot] if nothing has been applied
// or restored since the start. It may fail on a server that was removed, until that server is added again.
func (r *Raft) Snapshot() SnapshotFuture {
	f := &snapshotFuture{store: r.snapshots.store}
	f.Future = async(func() error {
		if r.life.Err() == nil && !r.machine.changed.Load() {
			return ErrNothingNewToSnapshot
		}
		// Force a new snapshot even if no entry was applied since the last one. Some programs modify their FSM without
		// going through the log.
		r.snapshots.setOutdated(true)
		defer r.snapshots.setOutdated(false)
		meta, err := r.takeSnapshot()
		for err == nil && !r.compacted(meta.Last.Index) && r.life.Err() == nil {
			pause(r.life)
		}
		f.id = r.snapshots.currentID()
		switch {
		// jraft has wrapped this error from the FSM. Return the bare value, so that callers can compare it with ==.
		case errors.Is(err, ErrNothingNewToSnapshot):
			return ErrNothingNewToSnapshot
		case err != nil && r.life.Err() != nil:
			return ErrRaftShutdown
		}
		return err
	})
	return f
}

var errParked = fmt.Errorf("raft: no snapshot: %w; its log is kept", jraft.ErrRemoved)

// takeSnapshot takes a snapshot. It fails if the server has stopped applying entries because it was removed from the
// group. The snapshot could otherwise block forever.
func (r *Raft) takeSnapshot() (jraft.SnapshotMeta, error) {
	ctx, cancel := context.WithCancelCause(r.life)
	defer cancel(nil)
	go func() {
		for tick := time.Tick(removedPause); !r.machine.parked.Load() || !r.outside(); {
			select {
			case <-tick:
			case <-ctx.Done():
				return
			}
		}
		cancel(errParked)
	}()
	meta, err := r.Node().Snapshot(ctx)
	if err != nil && context.Cause(ctx) == errParked {
		err = errParked
	}
	return meta, err
}

// compacted reports whether the member has processed the snapshot at this index, and the LogStore has executed the
// resulting compaction.
func (r *Raft) compacted(snapshot jraft.Index) bool {
	s := r.Node().Status()
	return s.Snapshot.Last.Index >= snapshot && r.logs.base.Load()+1 >= uint64(s.First)
}

// runSnapshots takes snapshots according to Config.SnapshotInterval and Config.SnapshotThreshold. It also takes one
// after each [Raft.Restore].
func (r *Raft) runSnapshots() {
	interval := r.config.Load().SnapshotInterval
	vary := func() <-chan time.Time { // add jitter, so that members don't take snapshots at the same time
		return time.After(max(interval, interval+rand.N(interval)))
	}
	due, tick := vary(), time.Tick(100*time.Millisecond)
	for {
		select {
		case <-r.life.Done():
			return
		case <-tick:
			r.compactRestore()
		case <-r.reloaded:
			if now := r.config.Load().SnapshotInterval; now != interval {
				interval = now
				due = vary()
			}
		case <-due:
			s := r.Node().Status()
			if covered := s.Snapshot.Last.Index; s.Applied > covered &&
				uint64(s.Last-covered) >= r.config.Load().SnapshotThreshold {
				// Ignore the error, because the node logs a failed snapshot itself.
				_, _ = r.Node().Snapshot(r.life)
			}
			due = vary()
		}
	}
}

// compactRestore takes a snapshot and compacts the log, if the log has entries from [Raft.Restore]. hashicorp/raft
// can't apply such entries, so they would keep the member from switching back to that library.
func (r *Raft) compactRestore() {
	last, n := r.logs.lastRestore.Load(), r.Node()
	if last <= r.logs.base.Load() {
		return
	}
	// A joint configuration may belong to a skip of the log, which hashicorp/raft would not respect. The entries then stay, to
	// keep that library from running.
	if s := n.Status(); uint64(s.Applied) < last || s.Configuration.Joint() {
		return
	}
	if uint64(r.snapshots.current().Last.Index) < last {
		if _, err := n.Snapshot(r.life); err != nil {
			// The caller retries at its next tick. There is nothing to log: either a backup is still being restored, or
			// the node has already logged why the snapshot failed.
			return
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	usual, none := n.Tuning(), n.Tuning()
	none.Snapshot.TrailingEntries = -1
	// Force a compaction of all entries that the snapshot covers, by briefly retaining no trailing entries. Tune fails
	// only if the member has stopped.
	_, _ = n.Tune(none), n.Tune(usual)
}
