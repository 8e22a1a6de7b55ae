package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file removes deleted data from the live log, the snapshots and a state on disk, if Options.ArchiveAge is set. It goes by
// stored times, so that restarts don't postpone it.

// expiry is what one check of a member leaves for the next.
type expiry struct {
	// applied is the applied index at the last check. Later entries stay in the log, because a reader of the log or a
	// restarting follower may be just behind.
	applied raft.Index
	// shedAt is when the log was last found too old.
	shedAt time.Time
	// firstEnd is the log's last index at the first check. The results that were saved at the last stop end before it.
	firstEnd          raft.Index
	hasRemovedResults bool
}

// watchLifetime serves a standalone replica, and returns when that stops.
func (r *Replica) watchLifetime() {
	l := retention.LifetimeOf(r.opts.ArchiveAge)
	for pause := diskCheckInterval; ; pause = l.NextPause(pause) {
		select {
		case <-time.After(pause):
			r.host.expire(r.retention.segments, []*Replica{r}, l)
		case <-r.ending:
			return
		}
	}
}

// watchLifetime serves a Host of many groups, and returns when that stops.
func (h *Host) watchLifetime() {
	for pause := diskCheckInterval; ; {
		select {
		case <-time.After(pause):
		case <-h.done:
			return
		}
		members := h.members()
		if l := retention.LifetimeOf(shortestArchiveAge(members)); l > 0 {
			h.expire(h.archive, members, l)
			pause = l.NextPause(pause)
		}
	}
}

func (h *Host) expire(segments *logarchive.Archive, members []*Replica, l retention.Lifetime) {
	err := h.engine.AfterWrites(func() error { return segments.SealIfOld(time.Now(), l.Step()) })
	if err != nil && !errors.Is(err, raft.ErrStopped) {
		h.End(fmt.Errorf("begin a new segment of the log: %w", err))
		return
	}
	for _, r := range members {
		r.warnOfExpiry(r.expireLogAndSnapshots(l))
		r.expireStateOnDisk(l)
	}
}

func (r *Replica) warnOfExpiry(err error) {
	if err != nil && r.life.Err() == nil {
		r.log.Warn("raft: deleted data may stay on the disk for longer than the archive's age allows; will retry", "error", err)
	}
}

func (r *Replica) expireLogAndSnapshots(l retention.Lifetime) error {
	if !r.storeInUse.TryRLock() {
		return context.Cause(r.life)
	}
	defer r.storeInUse.RUnlock()
	if err := context.Cause(r.life); err != nil {
		return err
	}
	stored, err := r.store.Load(r.opts.Group)
	if err != nil {
		return err
	}
	e := &r.retention.expiry
	base, limit := stored.Base.Index, min(e.applied, stored.Last.Index)
	e.applied, e.firstEnd = r.applied.Load(), cmp.Or(e.firstEnd, stored.Last.Index)
	if limit > base && time.Since(r.liveSince(base+1, stored.Last.Index)) > l.Step() {
		e.shedAt = time.Now()
		_ = r.inbox.accept(func(w *work) { w.ShedTo = limit }) // fails only if the member has stopped
	}
	if r.keepsResults() && !e.hasRemovedResults && base >= e.firstEnd {
		// A snapshot now has those results that have not expired.
		err = r.resultsDir().SaveResults(nil)
		e.hasRemovedResults = err == nil
	}
	return errors.Join(err, r.expireSnapshots(l, base))
}

// expireSnapshots takes the index after which the live log begins.
func (r *Replica) expireSnapshots(l retention.Lifetime, base raft.Index) error {
	// A snapshot's own time may be long before the first deletion after it, which it can still undo. So its successor's time counts.
	all := r.snapshots.All()
	i := slices.IndexFunc(all, func(s raft.SnapshotMeta) bool { return s.Last.Index <= base && time.Since(s.Time) > l.Replaced() })
	files, ok := r.snapshots.(*snapshot.Files)
	if !ok || i < 0 {
		return nil
	}
	// The successor may be about to become the only copy of the state on this disk.
	if i+1 < len(all) {
		if err := r.snapshotter.Verify(all[i].Last); err != nil {
			return err
		}
	}
	return files.CollectBefore(r.now(), all[i].Last.Index)
}

// liveSince returns the time of the live log's first command. If that is unknown, it returns when the log was last shed.
func (r *Replica) liveSince(first, last raft.Index) time.Time {
	// The entries of elections may precede the first timestamp.
	const maxEntries = 16
	entries, err := r.store.Read(r.opts.Group, first, min(first+maxEntries, last), readLogBytes, nil)
	if errors.Is(err, raft.ErrCompacted) {
		return time.Now()
	}
	for i := range entries {
		if at := entries[i].Time; !at.IsZero() {
			return at
		}
	}
	return r.retention.expiry.shedAt
}

// expireStateOnDisk begins a rewrite if one is due. The engine's own compactions may never reach a deleted value.
func (r *Replica) expireStateOnDisk(l retention.Lifetime) {
	if r.stateFiles == nil || r.retention.isRewriting.Load() {
		return
	}
	applied, at := r.dataDir().LastRewrite()
	if applied == r.applied.Load() || time.Since(at).Abs() < l.BetweenRewrites() {
		return
	}
	r.retention.isRewriting.Store(true)
	r.Go(func() {
		defer r.retention.isRewriting.Store(false)
		r.warnOfExpiry(r.rewriteState())
	})
}

func (r *Replica) rewriteState() error {
	store, ok := r.stateFiles.(kv.Rewriter)
	if !ok {
		return errors.New("this release of contrib/pebblestate can't rewrite the state on disk; upgrade that module")
	}
	begun := time.Now()
	// The snapshot moves the latest deletions from memory into the store.
	meta, err := r.Snapshot(r.life)
	if err != nil {
		return err
	}
	select {
	case r.host.rewriting <- struct{}{}:
		defer func() { <-r.host.rewriting }()
	case <-r.ending:
		return r.ended()
	}
	if err := store.Rewrite(r.life); err != nil {
		return err
	}
	return r.dataDir().RecordRewrite(meta.Last.Index, begun)
}
