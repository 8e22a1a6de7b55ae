// Package logarchive decides which segments of a log stay on disk after they are compacted, so that "inspect" can apply them
// to a backup. Package logmanager does the file operations.
//
// An [Archive] tracks the files of a running member or Host, which never replays them. A [History] finds one group's entries
// in the files of a stopped one. The design is in docs/internals/decisions/0034-the-log-is-archived.md.
package logarchive

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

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

	// clock and sealedAt belong to the log's writer.
	clock    clock
	sealedAt time.Time
	// budget belongs to the caller of Retire and Evict.
	budget Budget

	mu sync.Mutex
	// files and live describe the archived and the live segments. Both are sorted.
	files, live []File
	// strays must be removed. They are second names of live segments, or may have entries of unknown removed groups.
	strays []File
	index  index
	// movedGroups has the groups of the removals whose entries are kept. It spares each tombstone a search.
	movedGroups map[raft.GroupID]bool
	// isDirty is set while the stored index is out of date.
	isDirty bool
}

// New returns the archive of a running member or Host. The functions must not block.
func New(limits func() Limits, admission func() Admission) *Archive {
	return &Archive{
		limits: limits, admission: admission, movedGroups: map[raft.GroupID]bool{},
		clock: clock{untimed: map[raft.GroupID]bool{}}, index: index{Events: map[raft.GroupID][]event{}},
	}
}

// ForReading returns an archive that serves only for [Archive.History] and [Archive.Verify]. Its log must be opened read-only.
func ForReading() *Archive { return New(nil, nil) }

// Load takes the names in the log's directory, the content of the file [IndexName], and the number of the first live segment.
// removesGroups is true for the log of a Host. Call Load before the log is replayed. It returns [Archive.Strays].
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
		if unbroken != x.Unbroken {
			x.LostUntil = time.Time{}
		}
		a.index = x
		a.listMovedGroups()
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

// Disk is the state of the log's disk.
type Disk struct {
	Free int64
	// IsFull is set if the log is short of room, which may also be due to a quota.
	IsFull bool
}

func (a *Archive) limitsOn(d Disk) Limits {
	l := a.limits()
	l.IsFull = l.IsFull || d.IsFull
	return l
}

// Retire records that a segment leaves the live log. If the segment is wanted, Retire calls link, which reports whether it has
// created the file. If link returns an error, Retire must be called again. Otherwise a repeated call does nothing.
func (a *Archive) Retire(segment uint64, bytes int64, d Disk, log *slog.Logger, link func(File) (bool, error)) (err error) {
	f := File{Segment: segment}
	a.mu.Lock()
	isRepeated := segment < a.index.FirstLive
	if i := find(a.live, segment); i >= 0 {
		f = a.live[i]
	}
	a.mu.Unlock()
	if isRepeated {
		return nil
	}
	f.Bytes = bytes
	isKept := a.wants(f, d, log)
	if isKept {
		if isKept, err = link(f); err != nil {
			return err
		}
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.live = slices.DeleteFunc(a.live, func(f File) bool { return f.Segment <= segment })
	a.index.FirstLive = segment + 1
	if isKept {
		a.files = append(a.files, f)
	} else {
		a.index.lose(f)
	}
	a.isDirty = a.isDirty || len(a.files) > 0
	return nil
}

// IsGrowing reports whether the next segment that leaves the live log is admitted.
func (a *Archive) IsGrowing() bool {
	admission := a.admission()
	a.mu.Lock()
	defer a.mu.Unlock()
	return admission == AdmitAll || (admission == AdmitFollowing && find(a.files, a.index.FirstLive-1) >= 0)
}

func (a *Archive) wants(f File, d Disk, log *slog.Logger) bool {
	// A segment has no size if the log has skipped it because of damage.
	if !a.IsGrowing() || f.Bytes == 0 {
		return false
	}
	// Refusing a segment while older ones stay would leave a hole.
	if len(a.Files()) > 0 {
		return true
	}
	// A segment that would be evicted at once is not linked, because the link and the index need room themselves.
	missing := a.budget.missing(a.limitsOn(d), d.Free)
	if missing > 0 {
		Eviction{File: f, Missing: missing}.Log(log)
	}
	return missing == 0
}

// Strays returns the files that are not part of the archive. The caller removes them, and passes them to [Archive.Forget].
func (a *Archive) Strays() []File {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.strays)
}

// Evict gives up the oldest segments and earlier states, until the rest is within the limits. It stops at the first error of
// remove, and may then be called again.
func (a *Archive) Evict(disk func() Disk, log *slog.Logger, remove func(File) error) error {
	files := a.Files()
	if a.limits == nil || (len(files) == 0 && a.limits().States == nil) {
		return nil
	}
	d := disk()
	for _, e := range a.budget.Plan(files, a.limitsOn(d), d.Free) {
		if e.State != nil {
			e.State.Remove()
		} else {
			if err := remove(e.File); err != nil {
				return err
			}
			a.Forget(e.File)
		}
		a.budget.Freed(e, disk().Free)
		e.Log(log)
	}
	return nil
}

// Forget records that a file is removed.
func (a *Archive) Forget(removed File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.strays = slices.DeleteFunc(a.strays, func(f File) bool { return f == removed })
	if i := slices.Index(a.files, removed); i >= 0 {
		a.files = slices.Delete(a.files, i, i+1)
		a.index.lose(removed)
		a.isDirty = a.isDirty || len(a.files) == 0
	}
}
