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
	var age time.Duration
	var isAgeKnown bool
	limits := func() logarchive.Limits {
		if time.Since(measuredAt) >= diskCheckInterval {
			members := h.members()
			use, measuredAt = diskUse{}, time.Now()
			for _, r := range members {
				use.stateBytes += r.snapshotter.NewestBytes()
			}
			if len(members) > 0 {
				age, isAgeKnown = shortestArchiveAge(members), true
			}
		}
		limits := use.archiveLimits(age)
		if !isAgeKnown {
			// The first group may ask for more than the default.
			limits.Since = time.Time{}
		}
		return limits
	}
	return logarchive.New(limits, h.archiveAdmission)
}

// shortestArchiveAge returns the lowest Options.ArchiveAge that is set, or 0.
func shortestArchiveAge(members []*Replica) (age time.Duration) {
	for _, r := range members {
		if own := r.opts.ArchiveAge; own != 0 && (age == 0 || own < age) {
			age = own
		}
	}
	return age
}

// archiveAdmission follows the member with the strictest limits, because a segment has entries of all groups.
func (h *Host) archiveAdmission() logarchive.Admission {
	strictest, isWanted, members := logarchive.AdmitAll, false, h.members()
	for _, r := range members {
		strictest, isWanted = max(strictest, r.allowedAdmission()), isWanted || r.wantsArchive()
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case isWanted:
		return strictest
	// The groups that need the archive may not have been started yet.
	case len(members) < max(len(h.groups), 1):
		return max(strictest, logarchive.AdmitFollowing)
	}
	return logarchive.AdmitNone
}
