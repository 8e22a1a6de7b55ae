// Package logarchive decides which segments of a member's log stay on disk after they are compacted, so that "inspect" can
// apply them to a backup. Package logmanager does the file operations.
//
// A running member never reads those segments. So they change neither what it sends nor how long it takes to start. The
// design is in docs/internals/decisions/0034-the-log-is-archived.md.
package logarchive

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Limits bound an [Archive]. The zero value keeps nothing.
type Limits struct {
	// Bytes limits the total size of the files.
	Bytes int64
	// MinFree is the disk space that must stay free.
	MinFree int64
	// Since is the time of the oldest entry that is worth keeping.
	Since time.Time
}

// Start is a segment from which the log can be replayed to its end, without a gap.
type Start struct {
	Segment uint64
	// Base is the index before the first entry of that replay.
	Base raft.Index
	// Time is the first timestamp after Base, or zero if there is none yet.
	Time time.Time
}

// Archive tracks the archived segments of a log with one group. Its methods may be called concurrently. Those whose names
// begin with "Note" do nothing if the Archive is nil.
type Archive struct {
	// limits is nil in the result of ForReading.
	limits func() Limits
	// lacksTime is set if some starts may have no time. It spares most calls of NoteEntry the lock.
	lacksTime atomic.Bool

	mu sync.Mutex
	// starts covers both the archive and the live log, oldest first. Files before the first start are useless.
	starts []Start
	// files is sorted by segment.
	files []File
	// strays are the files that a crash has left as second names of live segments.
	strays []File
}

// New returns the archive of a running member. The function must not block.
func New(limits func() Limits) *Archive { return &Archive{limits: limits} }

// ForReading returns an archive that makes its segments a part of the log. That log must be opened read-only.
func ForReading() *Archive { return &Archive{} }

// NoteFiles takes the names in the log's directory, and the number of the first live segment. Call it before the log is
// replayed.
func (a *Archive) NoteFiles(names []string, firstLive uint64) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		switch f, ok := Parse(name); {
		case ok && f.Segment < firstLive:
			a.files = append(a.files, f)
		case ok:
			a.strays = append(a.strays, f)
		}
	}
	slices.SortFunc(a.files, func(x, y File) int { return cmp.Compare(x.Segment, y.Segment) })
	// An earlier release leaves a gap, because it archives nothing.
	next := firstLive
	for _, f := range slices.Backward(a.files) {
		if f.Segment+1 != next {
			break
		}
		next = f.Segment
		if f.isStart {
			a.starts = slices.Insert(a.starts, 0, f.Start)
		}
	}
}

// ToRead returns the files to replay before the live segments. It returns nil unless a is from [ForReading].
func (a *Archive) ToRead() []File {
	if a == nil || a.limits != nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.files), a.isUseless)
}

// NoteSegment records that a segment begins after the given entry.
func (a *Archive) NoteSegment(segment uint64, last raft.Index) {
	a.changeStarts(func() { a.starts = append(a.starts, Start{Segment: segment, Base: last}) })
}

// NoteEntry records the timestamp of an appended entry.
func (a *Archive) NoteEntry(at time.Time) {
	if a == nil || !a.lacksTime.Load() || at.IsZero() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range a.starts {
		if a.starts[i].Time.IsZero() {
			a.starts[i].Time = at
		}
	}
	a.lacksTime.Store(false)
}

// NoteTruncation records that the entries after last are removed. A replay must begin before those entries, because the
// record of the truncation refers to them.
func (a *Archive) NoteTruncation(last raft.Index) {
	a.changeStarts(func() {
		a.starts = slices.DeleteFunc(a.starts, func(s Start) bool { return s.Base > last })
		for i := range a.starts {
			if a.starts[i].Base == last {
				a.starts[i].Time = time.Time{}
			}
		}
	})
}

// NoteReset records that a snapshot up to last has replaced all entries, by a record in the given segment.
func (a *Archive) NoteReset(segment uint64, last raft.Index) {
	a.NoteTruncation(last)
	a.changeStarts(func() {
		if n := len(a.starts); n > 0 {
			segment = a.starts[n-1].Segment
		}
		a.starts = []Start{{Segment: segment, Base: last}}
	})
}

// NoteLoss records that a segment is damaged, or was deleted without being archived.
func (a *Archive) NoteLoss(segment uint64) {
	a.changeStarts(func() { a.dropStartsThrough(segment) })
}

func (a *Archive) changeStarts(change func()) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	a.lacksTime.Store(true)
}

func (a *Archive) dropStartsThrough(segment uint64) {
	a.starts = slices.DeleteFunc(a.starts, func(s Start) bool { return s.Segment <= segment })
}

func (a *Archive) isUseless(f File) bool {
	return len(a.starts) == 0 || f.Segment < a.starts[0].Segment
}

// Earliest returns the first start, in the archive or in the live log.
func (a *Archive) Earliest() (_ Start, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.starts) == 0 {
		return Start{}, false
	}
	return a.starts[0], true
}

// Has reports whether a segment is archived. It returns false if a is nil.
func (a *Archive) Has(segment uint64) bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.files, func(f File) bool { return f.Segment == segment })
}

// Admit returns the file for a segment that leaves the live log, and whether that file is wanted. The disk has the given
// free space. The caller continues with [Archive.Add] or [Archive.NoteLoss].
func (a *Archive) Admit(segment uint64, bytes, free int64) (_ File, wanted bool) {
	limits := a.limits()
	a.mu.Lock()
	defer a.mu.Unlock()
	f := File{Start: Start{Segment: segment}, Bytes: bytes}
	if i := a.indexOfStart(segment); i >= 0 {
		f.Start, f.isStart = a.starts[i], true
	}
	return f, !a.isUseless(f) && bytes <= limits.Bytes && free >= limits.MinFree
}

// Outdated returns a file whose name has the time of an entry that was since replaced, and the corrected file. That can
// happen to a segment that left the log because all its entries were truncated. The caller continues with [Archive.Add].
func (a *Archive) Outdated() (outdated, corrected File, found bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range a.files {
		if i := a.indexOfStart(f.Segment); i >= 0 && !a.starts[i].Time.Equal(f.Time) {
			return f, File{Start: a.starts[i], isStart: true, Bytes: f.Bytes}, true
		}
	}
	return File{}, File{}, false
}

func (a *Archive) indexOfStart(segment uint64) int {
	return slices.IndexFunc(a.starts, func(s Start) bool { return s.Segment == segment })
}

// Add records that a file from [Archive.Admit] exists, or that a corrected file has replaced the outdated one.
func (a *Archive) Add(f File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.IndexFunc(a.files, func(old File) bool { return old.Segment == f.Segment }); i >= 0 {
		a.files[i] = f
		return
	}
	a.files = append(a.files, f)
}

// Evict gives up the oldest segments until the rest is within the limits, on a disk with the given free space. It returns
// the files to remove, and does so again until they are passed to [Archive.Forget].
func (a *Archive) Evict(free int64) []File {
	limits := a.limits()
	a.mu.Lock()
	defer a.mu.Unlock()
	excess := -limits.Bytes
	for _, f := range a.files {
		excess += f.Bytes
	}
	excess = max(excess, limits.MinFree-free)
	evicted := slices.Clone(a.strays)
	for _, f := range a.files {
		// The next start must itself be old enough, or the entries just after limits.Since would be lost.
		isExpired := len(a.starts) > 1 && !a.starts[1].Time.IsZero() && a.starts[1].Time.Before(limits.Since)
		if excess <= 0 && !isExpired && !a.isUseless(f) {
			break
		}
		a.dropStartsThrough(f.Segment)
		evicted, excess = append(evicted, f), max(excess, 0)-f.Bytes
	}
	return evicted
}

// Forget records that a file from [Archive.Evict] is removed.
func (a *Archive) Forget(removed File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	isRemoved := func(f File) bool { return f == removed }
	a.files, a.strays = slices.DeleteFunc(a.files, isRemoved), slices.DeleteFunc(a.strays, isRemoved)
}
