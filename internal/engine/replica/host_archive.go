package replica

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
)

// newArchive returns the archive of the log that all groups share.
func (h *Host) newArchive() *logarchive.Archive {
	if h.dataDir().LogHasOwnDisk() {
		h.states.ownDisk = new(logarchive.Budget)
	}
	// The log asks for the limits every second, from one goroutine at a time. That is too often to visit all groups.
	var inMemory int64
	var measuredAt time.Time
	var age time.Duration
	var isAgeKnown bool
	var size archiveSize
	limits := func() logarchive.Limits {
		if time.Since(measuredAt) >= diskCheckInterval {
			members := h.members()
			inMemory, measuredAt = 0, time.Now()
			for _, r := range members {
				if r.opts.State == nil {
					inMemory += r.snapshotter.NewestBytes()
				}
			}
			if len(members) > 0 {
				age, isAgeKnown = shortestArchiveAge(members), true
			}
		}
		limits := cmp.Or(h.states.total.Load(), &diskUse{}).Limits(time.Now(), age)
		limits.Bytes = size.raise(h.archive, limits.Bytes)
		limits.MinFree += retention.FreeStates * inMemory
		if h.states.ownDisk != nil {
			limits.IsFull = false
		} else if !h.states.isEmpty() {
			limits.States = h.states.evictable
		}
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
