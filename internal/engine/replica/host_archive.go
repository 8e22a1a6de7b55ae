package replica

import (
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
)

// newArchive returns the archive of the log that all groups share.
func (h *Host) newArchive() *logarchive.Archive {
	// The log asks for the limits every second, from one goroutine at a time. That is too often to visit all groups.
	var use diskUse
	var measuredAt time.Time
	limits := func() logarchive.Limits {
		if time.Since(measuredAt) >= diskCheckInterval {
			use, measuredAt = diskUse{}, time.Now()
			for _, r := range h.members() {
				use.stateBytes += r.snapshotter.NewestBytes()
			}
		}
		return use.archiveLimits()
	}
	return logarchive.New(limits, h.archiveAdmission)
}

// archiveAdmission follows the member with the strictest limits, because a segment has entries of all groups.
func (h *Host) archiveAdmission() logarchive.Admission {
	strictest, isWanted := logarchive.AdmitAll, false
	for _, r := range h.members() {
		strictest, isWanted = max(strictest, r.archiveAdmission()), isWanted || r.isRecoverable()
	}
	if !isWanted {
		// The groups that need the archive may not have been started yet.
		return max(strictest, logarchive.AdmitFollowing)
	}
	return strictest
}
