package replica

import (
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
)

// This file reports how far back a recovery can reach; see [retention.WayBack].

// keptEntries must be called only if the member has an archive.
func (r *Replica) keptEntries() retention.Entries {
	entries := retention.Entries{Reach: r.retention.archive.Reach(r.opts.Group)}
	if v := r.View(); v != nil {
		entries.FirstLive, entries.HasFirstLive = v.First, true
	}
	return entries
}

// wayBack must be called only if the member has an archive.
func (r *Replica) wayBack() retention.WayBack {
	w := retention.WayBack{Entries: r.keptEntries()}
	if !w.Entries.AreComplete() {
		w.Snapshots, w.Earlier = r.keptSnapshots(), r.diskUse().earlier
	}
	return w
}

// Recoverable returns the times of the member's oldest state, and of the oldest entry that can be applied to a backup. Each
// is zero if there is none, or if the member does not track it.
func (r *Replica) Recoverable() (state, entry time.Time) {
	if r.retention.archive == nil {
		return state, entry
	}
	w := r.wayBack()
	return w.OldestState(), w.Entries.Reach.Time
}

// ArchiveSince implements node.Metrics.ArchiveSince.
func (r *Replica) ArchiveSince() time.Time {
	archive := r.retention.archive
	if archive == nil || r.archiveAdmission() != logarchive.AdmitAll {
		return time.Time{}
	}
	return r.wayBack().Since(archive.KeptSince())
}

// ArchiveSince implements node.Metrics.ArchiveSince.
func (h *Host) ArchiveSince() time.Time {
	if h.archiveAdmission() != logarchive.AdmitAll {
		return time.Time{}
	}
	return h.archive.KeptSince()
}

// HasLostEntriesAfter reports whether the member has given up entries that continue a backup of the given time. That is not
// true of a member that has merely joined, or installed a snapshot, since.
func (r *Replica) HasLostEntriesAfter(backup time.Time) bool {
	archive := r.retention.archive
	// The time of a backup has only whole seconds.
	return archive != nil && !backup.IsZero() && archive.KeptSince().Unix() > backup.Unix() && r.ArchiveSince().Unix() > backup.Unix()
}
