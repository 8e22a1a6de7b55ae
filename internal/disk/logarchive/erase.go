package logarchive

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file schedules the erasure of a Host's removed groups from the archived segments.

// removal is a removed group whose entries may still be in the segments from Next to Segment.
type removal struct {
	// Number is the group's number in the log. Segments after the removal may use it for another group.
	Number  uint32 `json:"number"`
	Next    uint64 `json:"next"`
	Segment uint64 `json:"segment"`
	// awaitsPurge delays the erasure, so that one pass over the files serves many removals.
	awaitsPurge bool
}

func (r removal) concerns(f File) bool { return r.Next <= f.Segment && f.Segment <= r.Segment }

// NoteRemoval records that a group, which has the given number in the log, is removed.
func (a *Archive) NoteRemoval(group raft.GroupID, number uint32) {
	a.note(func() {
		delete(a.clock.untimed, group)
		a.index.Removals = append(a.index.Removals, removal{Number: number, Segment: a.clock.segment, awaitsPurge: true})
	})
}

// NotePurge begins the erasure of all groups that were removed so far.
func (a *Archive) NotePurge() {
	a.note(func() {
		for i := range a.index.Removals {
			a.index.Removals[i].awaitsPurge = false
		}
	})
}

// NeedsErasure reports whether a file may have entries of a removed group.
func (a *Archive) NeedsErasure(f File) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.index.Removals, func(r removal) bool { return r.concerns(f) })
}

// NextErasure returns the oldest file that must be rewritten, and the numbers of the groups to leave out. It returns no
// numbers if nothing is due. The caller continues with [Archive.Erased] or [Archive.Forget].
func (a *Archive) NextErasure() (_ File, numbers map[uint32]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	x, before := &a.index, len(a.index.Removals)
	x.Removals = slices.DeleteFunc(x.Removals, func(r removal) bool {
		return r.Segment < x.FirstLive && !slices.ContainsFunc(a.files, r.concerns)
	})
	a.isDirty = a.isDirty || (len(x.Removals) < before && len(a.files) > 0)
	numbers = map[uint32]bool{}
	for _, f := range a.files {
		for _, r := range x.Removals {
			if !r.awaitsPurge && r.concerns(f) {
				numbers[r.Number] = true
			}
		}
		if len(numbers) > 0 {
			return f, numbers
		}
	}
	return File{}, nil
}

// Erased records that a file from [Archive.NextErasure] durably lacks those groups, and now has the size f.Bytes.
func (a *Archive) Erased(f File, numbers map[uint32]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.files[find(a.files, f.Segment)] = f
	for i, r := range a.index.Removals {
		if numbers[r.Number] && r.concerns(f) {
			a.index.Removals[i].Next = f.Segment + 1
		}
	}
}
