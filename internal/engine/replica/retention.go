package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps the data with which "inspect" recovers an earlier moment, for as long as the disk has room: compacted
// segments of the log, and earlier versions of a state on disk.

const (
	maxArchiveBytes = 1 << 30
	// maxArchiveAge bounds how long deleted data stays on disk. It suffices for monthly backups.
	maxArchiveAge = 35 * 24 * time.Hour
	// Nothing is kept unless minFreeBytes, and freeStates times the state's size, stay free. The former is well above the
	// threshold of the alert RaftDisk, and the latter is what the sender of a restore needs.
	minFreeBytes = 768 << 20
	freeStates   = 3
	// lowStates is the multiple of a state on disk below which the free space is a warning. A refill needs two: the
	// leader's snapshot, and the state that is loaded from it.
	lowStates = 2.5

	diskCheckInterval = 5 * time.Second
)

// retention is the part of a Replica that this file maintains.
type retention struct {
	// archive is nil unless "inspect" can read the member's log and snapshots, and no other group shares the log.
	archive *logarchive.Archive
	// use is the result of the last checkDisk, or nil.
	use atomic.Pointer[diskUse]

	// mu serializes the changes to the earlier states, and guards isFailing.
	mu        sync.Mutex
	isFailing bool
}

// diskUse is a reading of the member's disk.
type diskUse struct {
	// store is nil if the state is in memory.
	store *kv.Stats
	// stateBytes estimates the size of a backup.
	stateBytes int64
	// free is math.MaxInt64 if the state is in memory, or the system does not report the free space.
	free int64
	// states lists the snapshots whose state the member has, oldest first.
	states []raft.SnapshotMeta
}

func (u *diskUse) minFree() int64 { return minFreeBytes + freeStates*u.stateBytes }

func (r *Replica) diskUse() *diskUse {
	if use := r.retention.use.Load(); use != nil {
		return use
	}
	return &diskUse{free: math.MaxInt64}
}

// newArchive returns the archive for a log that the member opens itself, or nil if nothing could read that archive.
func (r *Replica) newArchive() *logarchive.Archive {
	if r.opts.Typed == nil || r.opts.Witness || r.opts.Snapshots != nil {
		return nil
	}
	return logarchive.New(r.archiveLimits)
}

func (r *Replica) archiveLimits() logarchive.Limits {
	if own := r.tuned.Load().Given.Snapshot; own.TrailingEntries != 0 || own.TrailingBytes != 0 || own.Keep != 0 {
		return logarchive.Limits{}
	}
	return logarchive.Limits{Bytes: maxArchiveBytes, MinFree: r.diskUse().minFree(), Since: time.Now().Add(-maxArchiveAge)}
}

func (r *Replica) watchesDisk() bool { return r.retention.archive != nil || r.stateFiles != nil }

// watchDisk returns when the member stops.
func (r *Replica) watchDisk() {
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.checkDisk(raft.SnapshotMeta{})
		case <-r.ending:
			return
		}
	}
}

// checkDisk takes a new reading, and updates the earlier states. Its argument is the snapshot that was just taken, or zero.
func (r *Replica) checkDisk(taken raft.SnapshotMeta) {
	if !r.watchesDisk() {
		return
	}
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	use := &diskUse{free: r.freeBytes(), stateBytes: r.snapshotter.NewestBytes()}
	defer r.retention.use.Store(use)
	if r.stateFiles != nil {
		use.store = new(r.stateFiles.Stats())
		use.stateBytes = use.store.RawBytes
	}
	if r.retention.archive == nil {
		return
	}
	// Snapshots beyond Keep are about to be removed.
	snapshots := r.snapshots.All()
	snapshots = snapshots[:min(len(snapshots), max(r.dataDir().Keep, 1))]
	switch {
	case r.stateFiles == nil:
	case use.free < use.minFree() || r.opts.Typed.Durable().IsFull():
		r.updateEarlierStates(nil, raft.SnapshotMeta{})
		use.free = r.freeBytes()
	default:
		r.updateEarlierStates(snapshots, taken)
	}
	for _, s := range slices.Backward(snapshots) {
		if !s.Mark || r.dataDir().EarlierStates().Has(s.Last) {
			use.states = append(use.states, s)
		}
	}
}

func (r *Replica) freeBytes() int64 {
	if r.stateFiles != nil {
		if free, err := vfs.OS().Free(r.dataDir().StatePath()); err == nil {
			return free
		}
	}
	return math.MaxInt64
}

func (r *Replica) updateEarlierStates(keep []raft.SnapshotMeta, taken raft.SnapshotMeta) {
	earlier := r.dataDir().EarlierStates()
	var err error
	if taken.Mark {
		err = earlier.Add(taken.Last, r.stateFiles.Link)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	err = errors.Join(err, earlier.KeepOnly(keep))
	if err != nil && !r.retention.isFailing && r.Running() {
		r.log.Warn("raft: keeping the earlier states on disk failed, so a recovery may need a backup", "error", err)
	}
	// Only a new snapshot shows that the trouble is over.
	if err != nil || taken.Mark {
		r.retention.isFailing = err != nil
	}
}

// dropEarlierStatesIfTight frees space before the store is opened, because that waits while the disk is full.
func (r *Replica) dropEarlierStatesIfTight() {
	if free, err := vfs.OS().Free(r.opts.Dir); err == nil && free < minFreeBytes {
		r.updateEarlierStates(nil, raft.SnapshotMeta{})
	}
}

// Recoverable returns the times of the member's oldest state, and of the oldest entry that can be applied to a backup. Each
// is zero if there is none, or if the member does not track it.
func (r *Replica) Recoverable() (state, entry time.Time) {
	if r.retention.archive == nil {
		return state, entry
	}
	start, ok := r.retention.archive.Earliest()
	if !ok || start.Base == 0 {
		return start.Time, start.Time
	}
	for _, s := range r.diskUse().states {
		if s.Last.Index >= start.Base {
			return s.Time, start.Time
		}
	}
	return state, start.Time
}

// StoreStats returns a recent description of the state on disk, or nil if the state is in memory.
func (r *Replica) StoreStats() *kv.Stats { return r.diskUse().store }

// warning returns the text of the warning that the disk is running low, or "".
func (u *diskUse) warning() string {
	if float64(u.free) >= lowStates*float64(u.stateBytes) {
		return ""
	}
	return fmt.Sprintf("its disk has %s free; a backup of its state needs up to %s there, and a refill twice that: enlarge the disk",
		health.Size(u.free), health.Size(u.stateBytes))
}
