package storage

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/env"
	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// This file sets up the archive, and reads the disk for package retention, which decides what a member keeps for a recovery.

// DiskCheckInterval is the time between two readings of the disk.
const DiskCheckInterval = 5 * time.Second

// Retainer tracks the data that one replica keeps for a recovery.
type Retainer struct {
	env    *env.Env
	stores *Stores
	latest *view.Latest
	loop   Loop
	// applied and snapshotter are nil until [Retainer.Start].
	applied     *member.Applied
	snapshotter *snapshotter.Snapshotter

	// archive is nil unless "inspect" can read the member's log and snapshots. The groups of a Host share it.
	archive *logarchive.Archive
	// segments tracks the log of a standalone member. It is the same as archive, but also exists if only a [retention.Lifetime] needs it.
	segments *logarchive.Archive
	// ownDisk is nil unless the earlier states are on another disk than the log.
	ownDisk *logarchive.Budget
	// expiry belongs to the caller of [Retainer.Expire].
	expiry      retention.LogExpiry
	isRewriting atomic.Bool
	// use is the result of the last CheckDisk, or nil.
	use atomic.Pointer[DiskUse]

	// mu serializes the changes to the earlier states.
	mu      sync.Mutex
	earlier retention.EarlierStates
}

// Loop is the member's event loop.
type Loop interface {
	// ShedTo asks the member to remove its log up to an index.
	ShedTo(raft.Index)
}

// Init must be called before any other method. hostArchive is nil for a standalone replica.
func (r *Retainer) Init(s *Stores, latest *view.Latest, loop Loop, hostArchive *logarchive.Archive) {
	r.env, r.stores, r.latest, r.loop = s.env, s, latest, loop
	if s.opts.IsRecoverable {
		r.archive = hostArchive
	}
}

// Start takes the first reading of the disk. It is separate from Init, because the log needs its archive when it is opened, and
// the member is created from that log.
func (r *Retainer) Start(applied *member.Applied, s *snapshotter.Snapshotter) {
	r.applied, r.snapshotter = applied, s
	r.CheckDisk(raft.SnapshotMeta{}, 0)
}

// WatchDisk starts the periodic readings of a standalone replica's disk, and the expiry of an archive and of earlier states
// that the replica no longer continues.
func (r *Retainer) WatchDisk() {
	if r.watchesDisk() {
		r.env.Go(r.checkDiskPeriodically)
	}
	if t := r.stores.tracking; t != nil && r.segments == nil {
		for _, dir := range r.stores.DataDir().LeftArchives(t.log) {
			r.expireHourly(func(since time.Time) (bool, error) { return r.stores.DataDir().ExpireArchive(dir, since) })
		}
		if r.stores.State != nil {
			r.expireHourly(r.stores.DataDir().EarlierStates().Expire)
		}
	}
}

// expireHourly calls expire in the background, with the default limit of an archive's age, until nothing is left.
func (r *Retainer) expireHourly(expire func(since time.Time) (hasMore bool, _ error)) {
	r.env.Go(func() {
		for {
			hasMore, err := expire(retention.Disk{}.Limits(time.Now(), 0).Since)
			r.warnOfExpiry(err)
			if !hasMore {
				return
			}
			select {
			case <-time.After(time.Hour):
			case <-r.env.Ending():
				return
			}
		}
	})
}

// HasArchive reports whether the member keeps the entries that have left its log.
func (r *Retainer) HasArchive() bool { return r.archive != nil }

// Segments returns the archive that [Retainer.NewArchive] has returned, or nil.
func (r *Retainer) Segments() *logarchive.Archive { return r.segments }

// DiskUse is a reading of the member's disk.
type DiskUse struct {
	retention.Disk
	// Store is nil if the state is in memory.
	Store *kv.Stats
	// earlier lists the earlier states on disk, oldest first.
	earlier []raft.SnapshotMeta
}

// DiskUse returns the latest reading.
func (r *Retainer) DiskUse() *DiskUse {
	if use := r.use.Load(); use != nil {
		return use
	}
	return &DiskUse{Disk: retention.Disk{Free: math.MaxInt64}}
}

// NewArchive returns the archive for a log that the member opens itself, or nil if nothing needs it.
func (r *Retainer) NewArchive() *logarchive.Archive {
	if !r.stores.opts.IsRecoverable && r.stores.opts.ArchiveAge == 0 {
		return nil
	}
	// The log asks for the limits from one goroutine at a time.
	var limiter retention.ArchiveLimiter
	r.segments = logarchive.New(func() logarchive.Limits {
		facts := retention.ArchiveFacts{Disk: r.DiskUse().Disk, Age: r.stores.opts.ArchiveAge, LogHasOwnDisk: r.ownDisk != nil}
		if r.stores.opts.State != nil {
			facts.States = r.EvictableStates
		}
		return limiter.Limits(time.Now(), facts, r.segments.Files)
	}, r.archiveAdmission)
	if r.stores.opts.IsRecoverable {
		r.archive = r.segments
	}
	if r.stores.opts.State != nil && r.stores.DataDir().LogHasOwnDisk() {
		r.ownDisk = new(logarchive.Budget)
	}
	return r.segments
}

// ArchiveSettings returns what the member asks of its archive.
func (r *Retainer) ArchiveSettings() retention.Settings {
	return retention.Settings{
		IsRecoverable: r.stores.opts.IsRecoverable, Age: r.stores.opts.ArchiveAge, ArchivesByDefault: r.stores.opts.ArchivesByDefault,
		Snapshot: r.env.Tuned().Given.Snapshot,
	}
}

func (r *Retainer) archiveAdmission() logarchive.Admission { return r.ArchiveSettings().Admission() }

// watchesDisk is false in a Host of many groups, where an idle group has no goroutine.
func (r *Retainer) watchesDisk() bool {
	return !r.stores.opts.IsHosted && (r.archive != nil || r.stores.State != nil)
}

// checkDiskPeriodically returns when the member stops.
func (r *Retainer) checkDiskPeriodically() {
	tick := time.NewTicker(DiskCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.CheckDisk(raft.SnapshotMeta{}, 0)
			r.evictFromOwnDisk()
		case <-r.env.Ending():
			return
		}
	}
}

// CheckDisk takes a new reading, and updates the earlier states. Its arguments are zero, or the snapshot that was just
// taken and the size of the entries from the member's start to that snapshot.
func (r *Retainer) CheckDisk(taken raft.SnapshotMeta, appliedBytes int64) {
	if taken.Last.Index > 0 {
		r.dateStartOfLog()
	}
	if r.stores.State == nil && !r.watchesDisk() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	use := &DiskUse{Disk: retention.Disk{Free: math.MaxInt64, StateBytes: r.snapshotter.NewestBytes()}}
	defer r.use.Store(use)
	if r.stores.State != nil {
		use.Store = new(r.stores.State.Stats())
		use.HasStore, use.StateBytes = true, use.Store.RawBytes
		use.Free, use.IsFull = r.stores.shared.freeBytesIn(r.stores.DataDir().StatePath()), r.stores.opts.Typed.Durable().IsFull()
	}
	if r.archive != nil && r.stores.State != nil {
		use.earlier = r.updateEarlierStates(use.Disk, taken, appliedBytes)
	}
}

// keptSnapshots returns the snapshots, newest first, except for those beyond Keep, which are about to be removed.
func (r *Retainer) keptSnapshots() []raft.SnapshotMeta {
	all := r.stores.Snapshots.All()
	return all[:min(len(all), max(r.stores.DataDir().Keep, 1))]
}

// StoreStats returns a recent description of the state on disk, or nil if the state is in memory.
func (r *Retainer) StoreStats() *kv.Stats { return r.DiskUse().Store }

// DiskWarning counts the states of all groups in a Host, because they share the disk, and are backed up together.
func (r *Retainer) DiskWarning() string {
	use := *r.DiskUse()
	if total := r.stores.shared.TotalUse.Load(); total != nil {
		use.StateBytes = total.StateBytes
	}
	return use.Warning()
}

// StoreBytes returns the size of the state on disk without compression, or 0 if the state is in memory.
func (r *Retainer) StoreBytes() int64 {
	if stats := r.StoreStats(); stats != nil {
		return stats.RawBytes
	}
	return 0
}
