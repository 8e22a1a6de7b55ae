// Package logarchive decides which segments of a log stay on disk after they are compacted, so that "inspect" can apply them
// to a backup. Package logmanager does the file operations.
//
// An [Archive] tracks the files of a running member or Host, which never replays them. A [History] finds one group's entries
// in the files of a stopped one. The design is in docs/internals/decisions/0034-the-log-is-archived.md.
package logarchive

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Limits bound an [Archive].
type Limits struct {
	// Bytes limits the total size of the files.
	Bytes int64
	// MinFree is the disk space that must stay free.
	MinFree int64
	// Since is the time of the oldest entry that is worth keeping.
	Since time.Time
}

// Admission says which segments enter an [Archive]. It never removes a file. Higher values admit fewer segments.
type Admission int

const (
	// AdmitAll admits every segment.
	AdmitAll Admission = iota
	// AdmitFollowing continues an archive, but begins none.
	AdmitFollowing
	// AdmitNone admits no segment.
	AdmitNone
)

// Archive tracks the archived segments of a log. Only the log's writer calls the methods whose names begin with "Note", which
// do nothing if the Archive is nil. Other methods may be called concurrently.
type Archive struct {
	limits    func() Limits
	admission func() Admission
	source    Source

	// clock belongs to the log's writer.
	clock clock

	mu sync.Mutex
	// files and live describe the archived and the live segments. Both are sorted.
	files, live []File
	// strays must be removed. They are second names of live segments, or may have entries of unknown removed groups.
	strays []File
	index  index
	// isDirty is set while the stored index is out of date.
	isDirty bool
}

// New returns the archive of a running member or Host. The functions must not block.
func New(limits func() Limits, admission func() Admission) *Archive {
	return &Archive{
		limits: limits, admission: admission,
		clock: clock{untimed: map[raft.GroupID]bool{}}, index: index{Events: map[raft.GroupID][]event{}},
	}
}

// ForReading returns an archive that serves only for [Archive.History] and [Archive.Verify]. Its log must be opened read-only.
func ForReading() *Archive { return New(nil, nil) }

// Load takes the names in the log's directory, the content of the file [IndexName], and the number of the first live segment.
// removesGroups is true for the log of a Host. Call Load before the log is replayed. Like [Archive.Evict], it returns files
// to remove.
func (a *Archive) Load(names []string, stored []byte, firstLive uint64, removesGroups bool) []File {
	a.mu.Lock()
	defer a.mu.Unlock()
	x, ok := decodeIndex(stored)
	// An earlier release removes segments without updating the index.
	isCurrent := ok && x.FirstLive >= firstLive
	for _, name := range names {
		switch f, ok := Parse(name); {
		case !ok:
		case f.Segment >= firstLive, removesGroups && !isCurrent && a.limits != nil:
			a.strays = append(a.strays, f)
		default:
			a.files = append(a.files, f)
		}
	}
	slices.SortFunc(a.files, func(x, y File) int { return cmp.Compare(x.Segment, y.Segment) })
	unbroken := firstLive
	if isCurrent {
		for unbroken > x.Unbroken && find(a.files, unbroken-1) >= 0 {
			unbroken--
		}
		// The replay reports the events and removals of the live segments again.
		x.dropEvents(func(e event) bool { return e.Segment >= firstLive })
		x.Removals = slices.DeleteFunc(x.Removals, func(r removal) bool { return r.Segment >= firstLive })
		a.index = x
	}
	a.index.FirstLive, a.index.Unbroken = firstLive, unbroken
	a.isDirty = len(a.files) == 0 && slices.Contains(names, IndexName)
	a.resumeClock()
	return slices.Clone(a.strays)
}

// find returns the position of a segment in a sorted list, or -1.
func find(files []File, segment uint64) int {
	i, ok := slices.BinarySearchFunc(files, segment, func(f File, n uint64) int { return cmp.Compare(f.Segment, n) })
	if !ok {
		return -1
	}
	return i
}

// Files returns the archived segments, oldest first.
func (a *Archive) Files() []File {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.files)
}

// Has reports whether a segment is archived. It returns false if a is nil.
func (a *Archive) Has(segment uint64) bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return find(a.files, segment) >= 0
}

// Retire records that a segment leaves the live log, on a disk with the given free space. If the segment is wanted, Retire
// calls link, which reports whether it has created the file. A repeated call does nothing.
func (a *Archive) Retire(segment uint64, bytes, free int64, link func(File) bool) {
	f := File{Segment: segment}
	a.mu.Lock()
	isRepeated := segment < a.index.FirstLive
	if i := find(a.live, segment); i >= 0 {
		f = a.live[i]
	}
	a.mu.Unlock()
	if isRepeated {
		return
	}
	f.Bytes = bytes
	isKept := a.wants(f, free) && link(f)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.live = slices.DeleteFunc(a.live, func(f File) bool { return f.Segment <= segment })
	a.index.FirstLive = segment + 1
	if isKept {
		a.files = append(a.files, f)
	} else {
		a.index.lose(segment)
	}
	a.isDirty = a.isDirty || len(a.files) > 0
}

// IsGrowing reports whether the next segment that leaves the live log is admitted.
func (a *Archive) IsGrowing() bool {
	admission := a.admission()
	a.mu.Lock()
	defer a.mu.Unlock()
	return admission == AdmitAll || (admission == AdmitFollowing && find(a.files, a.index.FirstLive-1) >= 0)
}

func (a *Archive) wants(f File, free int64) bool {
	if !a.IsGrowing() {
		return false
	}
	// A segment has no size if the log has skipped it because of damage.
	limits := a.limits()
	return f.Bytes > 0 && f.Bytes <= limits.Bytes && free >= limits.MinFree
}

// Evict gives up the oldest segments until the rest is within the limits. The function returns the disk's free space. Evict
// returns the files to remove, which the caller then passes to [Archive.Forget].
func (a *Archive) Evict(free func() int64) []File {
	a.mu.Lock()
	files, evicted := slices.Clone(a.files), slices.Clone(a.strays)
	a.mu.Unlock()
	if len(files) == 0 {
		return evicted
	}
	limits := a.limits()
	excess := -limits.Bytes
	for _, f := range files {
		excess += f.Bytes
	}
	excess = max(excess, limits.MinFree-free())
	for i, f := range files {
		if excess <= 0 && !beginsExpired(files[i:], limits.Since) {
			break
		}
		evicted, excess = append(evicted, f), max(excess, 0)-f.Bytes
	}
	return evicted
}

// beginsExpired reports whether the first file was full before the given time. A file without a time expires with the next.
func beginsExpired(files []File, since time.Time) bool {
	i := slices.IndexFunc(files, func(f File) bool { return !f.To.IsZero() })
	return i >= 0 && files[i].To.Before(since)
}

// Forget records that a file is removed.
func (a *Archive) Forget(removed File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.strays = slices.DeleteFunc(a.strays, func(f File) bool { return f == removed })
	if i := slices.Index(a.files, removed); i >= 0 {
		a.files = slices.Delete(a.files, i, i+1)
		a.index.lose(removed.Segment)
		a.isDirty = a.isDirty || len(a.files) == 0
	}
}
