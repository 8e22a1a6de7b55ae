package replica

import (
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
	var limiter retention.ArchiveLimiter
	limits := func() logarchive.Limits {
		if time.Since(measuredAt) >= diskCheckInterval {
			members := h.members()
			inMemory, measuredAt = 0, time.Now()
			for _, r := range members {
				if r.opts.State == nil {
					inMemory += r.snapshotter.NewestBytes()
				}
			}
			if len(members) > 0 || h.hasOnlyFormerReplicas() {
				age, isAgeKnown = h.archiveSettings(members).Age(), true
			}
		}
		facts := retention.ArchiveFacts{InMemoryBytes: inMemory, Age: age, IsAgeUnknown: !isAgeKnown, LogHasOwnDisk: h.states.ownDisk != nil}
		if total := h.states.total.Load(); total != nil {
			facts.Disk = total.Disk
		}
		if !h.states.isEmpty() {
			facts.States = h.states.evictable
		}
		return limiter.Limits(time.Now(), facts, h.archive.Files)
	}
	return logarchive.New(limits, h.archiveAdmission)
}

func archiveSettingsOf(members []*Replica) (all retention.HostSettings) {
	for _, r := range members {
		all.Add(r.archiveSettings())
	}
	return all
}

func (h *Host) archiveAdmission() logarchive.Admission {
	settings := h.archiveSettings(h.members())
	h.mu.RLock()
	defer h.mu.RUnlock()
	return settings.Admission(len(h.groups))
}
