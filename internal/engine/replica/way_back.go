package replica

import (
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// This file tells whether the archive still reaches back to a backup.

// ArchiveSince implements node.Metrics.ArchiveSince.
func (r *Replica) ArchiveSince() time.Time {
	archive := r.retention.archive
	if archive == nil || r.archiveAdmission() != logarchive.AdmitAll {
		return time.Time{}
	}
	reach := archive.Reach(r.opts.Group)
	if r.leadsFrom(&raft.SnapshotMeta{}, reach) {
		return logarchive.Beginning
	}
	state, since := r.Recoverable()
	if !reach.HasBase {
		since = archive.KeptSince()
	}
	if !state.IsZero() && (since.IsZero() || state.Before(since)) {
		return state
	}
	return since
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
