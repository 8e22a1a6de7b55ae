package replica

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file keeps the data with which "inspect" recovers an earlier moment, for as long as the disk has room: compacted
// segments of the log, and earlier versions of a state on disk.

const diskCheckInterval = 5 * time.Second

// retained is the part of a Replica that tracks the data which is kept for a recovery.
type retained struct {
	// archive is nil unless "inspect" can read the member's log and snapshots. The groups of a Host share it.
	archive *logarchive.Archive
	// segments tracks the log of a standalone member. It is the same as archive, but also exists if only a [retention.Lifetime] needs it.
	segments *logarchive.Archive
	// ownDisk is nil unless the earlier states are on another disk than the log.
	ownDisk *logarchive.Budget
	// expiry belongs to the caller of [Host.expire].
	expiry      expiry
	isRewriting atomic.Bool
	// awaitsState is set if the member has started without its state. A Host clears it when it deletes the unused stores.
	awaitsState bool
	// use is the result of the last checkDisk, or nil.
	use atomic.Pointer[diskUse]

	// mu serializes the changes to the earlier states.
	mu      sync.Mutex
	earlier earlierStates
}

// diskUse is a reading of the member's disk.
type diskUse struct {
	retention.Disk
	// store is nil if the state is in memory.
	store *kv.Stats
	// earlier lists the earlier states on disk, oldest first.
	earlier []raft.SnapshotMeta
}

func (r *Replica) diskUse() *diskUse {
	if use := r.retention.use.Load(); use != nil {
		return use
	}
	return &diskUse{Disk: retention.Disk{Free: math.MaxInt64}}
}

// archiveSize is the size limit of an archive. It never falls, not even at a restart. Otherwise a command that deletes much of
// the state would evict the entries that are needed to undo it.
type archiveSize struct{ bytes int64 }

// raise returns the limit, which is at least the wanted one. It returns 0 if no archive is wanted.
func (s *archiveSize) raise(archive *logarchive.Archive, wanted int64) int64 {
	if wanted == 0 {
		return 0
	}
	if s.bytes == 0 {
		for _, f := range archive.Files() {
			s.bytes += f.Bytes
		}
	}
	s.bytes = max(s.bytes, wanted)
	return s.bytes
}

// isRecoverable reports whether "inspect" can compute the member's state from its directory.
func (r *Replica) isRecoverable() bool {
	return r.opts.Typed != nil && !r.opts.Witness && r.opts.Snapshots == nil
}

// newArchive returns the archive for a log that the member opens itself, or nil if nothing needs it.
func (r *Replica) newArchive() *logarchive.Archive {
	if !r.isRecoverable() && r.opts.ArchiveAge == 0 {
		return nil
	}
	k := &r.retention
	// The log asks for the limits from one goroutine at a time.
	var size archiveSize
	k.segments = logarchive.New(func() logarchive.Limits {
		limits := r.diskUse().Limits(time.Now(), r.opts.ArchiveAge)
		limits.Bytes = size.raise(k.segments, limits.Bytes)
		if k.ownDisk != nil {
			limits.IsFull = false
		} else if r.opts.State != nil {
			limits.States = r.evictableStates
		}
		return limits
	}, r.archiveAdmission)
	if r.isRecoverable() {
		k.archive = k.segments
	}
	if r.opts.State != nil && r.dataDir().LogHasOwnDisk() {
		k.ownDisk = new(logarchive.Budget)
	}
	return k.segments
}

func (r *Replica) wantsArchive() bool {
	return r.isRecoverable() && (r.opts.ArchiveAge > 0 || (r.opts.ArchiveAge == 0 && r.opts.ArchivesByDefault))
}

func (r *Replica) archiveAdmission() logarchive.Admission {
	if !r.wantsArchive() {
		return logarchive.AdmitNone
	}
	return r.allowedAdmission()
}

// allowedAdmission respects a program's own limits for the log, unless Options.ArchiveAge is set. An operator who raises those
// limits wants to reach further back, so an existing archive then continues.
func (r *Replica) allowedAdmission() logarchive.Admission {
	own, usual := r.tuned.Load().Given.Snapshot, snapshot.Policy{}.WithDefaults()
	switch {
	case r.opts.ArchiveAge > 0:
		return logarchive.AdmitAll
	case r.opts.ArchiveAge < 0,
		own.TrailingEntries != 0 && own.TrailingEntries < usual.TrailingEntries,
		own.TrailingBytes > 0 && own.TrailingBytes < usual.TrailingBytes,
		own.Keep != 0 && own.Keep < usual.Keep:
		return logarchive.AdmitNone
	case own.TrailingEntries > 0 || own.TrailingBytes > 0:
		return logarchive.AdmitFollowing
	}
	return logarchive.AdmitAll
}

// watchesDisk is false in a Host of many groups, where an idle group has no goroutine; see [Host.watchStates].
func (r *Replica) watchesDisk() bool {
	return r.host.archive == nil && (r.retention.archive != nil || r.stateFiles != nil)
}

// watchDisk returns when the member stops.
func (r *Replica) watchDisk() {
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.checkDisk(raft.SnapshotMeta{}, 0)
			r.evictFromOwnDisk()
		case <-r.ending:
			return
		}
	}
}

// checkDisk takes a new reading, and updates the earlier states. Its arguments are zero, or the snapshot that was just
// taken and the size of the entries from the member's start to that snapshot.
func (r *Replica) checkDisk(taken raft.SnapshotMeta, appliedBytes int64) {
	if r.stateFiles == nil && !r.watchesDisk() {
		return
	}
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	use := &diskUse{Disk: retention.Disk{Free: math.MaxInt64, StateBytes: r.snapshotter.NewestBytes()}}
	defer r.retention.use.Store(use)
	if r.stateFiles != nil {
		use.store = new(r.stateFiles.Stats())
		use.HasStore, use.StateBytes = true, use.store.RawBytes
		use.Free, use.IsFull = r.host.freeBytesIn(r.dataDir().StatePath()), r.opts.Typed.Durable().IsFull()
	}
	if r.retention.archive == nil || r.stateFiles == nil {
		return
	}
	e := &r.retention.earlier
	e.peakBytes = max(e.peakBytes, use.StateBytes)
	if taken.Mark && !use.IsFull && r.isEarlierStateDue(&taken, appliedBytes) {
		r.addEarlierState(&taken, appliedBytes)
	}
	use.earlier = r.usefulEarlierStates()
	if taken.Last.Index > 0 {
		e.isSnapshotHastened, e.isTidy = false, false
	}
	if !e.isTidy || len(use.earlier) < len(e.list) {
		r.keepEarlierStates(use.earlier)
	}
}

func (h *Host) freeBytesIn(dir string) int64 {
	if free, err := cmp.Or(h.files, vfs.OS()).Free(dir); err == nil {
		return free
	}
	return math.MaxInt64
}

// Recoverable returns the times of the member's oldest state, and of the oldest entry that can be applied to a backup. Each
// is zero if there is none, or if the member does not track it.
func (r *Replica) Recoverable() (state, entry time.Time) {
	if r.retention.archive == nil {
		return state, entry
	}
	reach := r.retention.archive.Reach(r.opts.Group)
	if r.leadsFrom(&raft.SnapshotMeta{}, reach) {
		return reach.Time, reach.Time
	}
	full := slices.DeleteFunc(r.keptSnapshots(), func(s raft.SnapshotMeta) bool { return s.Mark })
	for _, s := range append(full, r.diskUse().earlier...) {
		if r.leadsFrom(&s, reach) && (state.IsZero() || s.Time.Before(state)) {
			state = s.Time
		}
	}
	return state, reach.Time
}

// keptSnapshots returns the snapshots, newest first, except for those beyond Keep, which are about to be removed.
func (r *Replica) keptSnapshots() []raft.SnapshotMeta {
	all := r.snapshots.All()
	return all[:min(len(all), max(r.dataDir().Keep, 1))]
}

// leadsFrom reports whether the member has all entries after a state.
func (r *Replica) leadsFrom(state *raft.SnapshotMeta, reach logarchive.Reach) bool {
	switch v := r.View(); {
	case reach.HasBase:
		return message.Reaches(state, reach.Base)
	case v != nil && state.Last.Index+1 >= v.First:
		return true
	}
	return !reach.Time.IsZero() && state.Time.After(reach.Time)
}

// StoreStats returns a recent description of the state on disk, or nil if the state is in memory.
func (r *Replica) StoreStats() *kv.Stats { return r.diskUse().store }

// diskWarning counts the states of all groups in a Host, because they share the disk, and are backed up together.
func (r *Replica) diskWarning() string {
	use := *r.diskUse()
	if total := r.host.states.total.Load(); total != nil {
		use.StateBytes = total.StateBytes
	}
	return use.Warning()
}
