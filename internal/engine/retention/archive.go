package retention

import (
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/snapshot"
)

// Settings are the options of one member that decide which segments enter the archive.
type Settings struct {
	// IsRecoverable is set if "inspect" can compute the member's state from its directory.
	IsRecoverable bool
	// Age is Options.ArchiveAge.
	Age time.Duration
	// ArchivesByDefault gives the member an archive if Age is 0.
	ArchivesByDefault bool
	// Snapshot is the policy as the user has given it, without the defaults.
	Snapshot snapshot.Policy
}

// Admission returns which segments the member archives if it has the log to itself.
func (s Settings) Admission() logarchive.Admission {
	if !s.wantsArchive() {
		return logarchive.AdmitNone
	}
	return s.allowedAdmission()
}

func (s Settings) wantsArchive() bool {
	return s.IsRecoverable && (s.Age > 0 || (s.Age == 0 && s.ArchivesByDefault))
}

// allowedAdmission respects a program's own limits for the log, unless Options.ArchiveAge is set. An operator who raises those
// limits wants to reach further back, so an existing archive then continues.
func (s Settings) allowedAdmission() logarchive.Admission {
	own, usual := s.Snapshot, snapshot.Policy{}.WithDefaults()
	switch {
	case s.Age > 0:
		return logarchive.AdmitAll
	case s.Age < 0,
		own.TrailingEntries != 0 && own.TrailingEntries < usual.TrailingEntries,
		own.TrailingBytes > 0 && own.TrailingBytes < usual.TrailingBytes,
		own.Keep != 0 && own.Keep < usual.Keep:
		return logarchive.AdmitNone
	case own.TrailingEntries > 0 || own.TrailingBytes > 0:
		return logarchive.AdmitFollowing
	}
	return logarchive.AdmitAll
}

// HostSettings combines the settings of the members that share a log. The strictest member decides, because a segment has
// entries of all groups. The zero value has no members.
type HostSettings struct {
	members   int
	strictest logarchive.Admission
	isWanted  bool
	age       time.Duration
}

// Add includes a running member.
func (h *HostSettings) Add(s Settings) {
	h.members++
	h.strictest = max(h.strictest, s.allowedAdmission())
	h.isWanted = h.isWanted || s.wantsArchive()
	h.limitAge(s.Age)
}

// AddFormer includes a replica that has moved away, and whose entries are kept. It takes that replica's Options.ArchiveAge.
func (h *HostSettings) AddFormer(age time.Duration) {
	h.isWanted = true
	if age < 0 {
		h.strictest = logarchive.AdmitNone
	}
	h.limitAge(age)
}

func (h *HostSettings) limitAge(age time.Duration) {
	if age != 0 && (h.age == 0 || age < h.age) {
		h.age = age
	}
}

// Age returns the lowest Options.ArchiveAge that is set, or 0.
func (h HostSettings) Age() time.Duration { return h.age }

// Admission returns which segments enter the archive of a Host that has the given number of groups, running or not.
func (h HostSettings) Admission(groups int) logarchive.Admission {
	switch {
	case h.isWanted:
		return h.strictest
	// The groups that need the archive may not have been started yet.
	case h.members < max(groups, 1):
		return max(h.strictest, logarchive.AdmitFollowing)
	}
	return logarchive.AdmitNone
}

// ArchiveFacts describes the member or the Host that an archive belongs to.
type ArchiveFacts struct {
	Disk Disk
	// InMemoryBytes is the size of a Host's states in memory, which its Disk does not count.
	InMemoryBytes int64
	// Age is Options.ArchiveAge, or [HostSettings.Age].
	Age time.Duration
	// IsAgeUnknown is set until a Host has started a group.
	IsAgeUnknown bool
	// LogHasOwnDisk is set if the archive is on another disk than the states.
	LogHasOwnDisk bool
	// States lists the earlier states for eviction. It is nil if no state is on disk.
	States func() []logarchive.State
}

// ArchiveLimiter computes the limits of one archive. The zero value is ready for use.
type ArchiveLimiter struct {
	// bytes is the size limit. It never falls, and after a restart it begins at the archive's size. Otherwise a command that
	// deletes much of the state would evict the entries that are needed to undo that command.
	bytes int64
}

// Limits returns the present limits. files lists the archived segments.
func (a *ArchiveLimiter) Limits(now time.Time, f ArchiveFacts, files func() []logarchive.File) logarchive.Limits {
	limits := f.Disk.Limits(now, f.Age)
	limits.Bytes = a.raise(limits.Bytes, files)
	limits.MinFree += freeStates * f.InMemoryBytes
	if f.LogHasOwnDisk {
		// Evicting segments would free no room for the states, nor the other way round.
		limits.IsFull = false
	} else {
		limits.States = f.States
	}
	if f.IsAgeUnknown {
		// The first group may ask for more than the default.
		limits.Since = time.Time{}
	}
	return limits
}

// raise returns the size limit, which is at least the wanted one. It returns 0 if no archive is wanted.
func (a *ArchiveLimiter) raise(wanted int64, files func() []logarchive.File) int64 {
	if wanted == 0 {
		return 0
	}
	if a.bytes == 0 {
		for _, f := range files() {
			a.bytes += f.Bytes
		}
	}
	a.bytes = max(a.bytes, wanted)
	return a.bytes
}
