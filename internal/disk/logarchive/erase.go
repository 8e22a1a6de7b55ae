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
	// Moved is nil unless the replica has moved away, and its entries are kept.
	Moved *moved `json:"moved,omitempty"`
	// awaitsPurge delays the erasure, so that one pass over the files serves many removals.
	awaitsPurge bool
}

func (r removal) concerns(f File) bool { return r.Next <= f.Segment && f.Segment <= r.Segment }

// isDue reports whether a file must be rewritten because of r.
func (r removal) isDue(f File) bool {
	return !r.awaitsPurge && r.concerns(f) && (r.Moved == nil || r.Moved.NextToShrink <= f.Segment)
}

func (a *Archive) hasSegmentsOf(r removal) bool {
	return r.Segment >= a.index.FirstLive || slices.ContainsFunc(a.files, r.concerns)
}

// NoteRemoval records that a group is removed. It takes the group's number in the log, its last entry, and its tombstone's note.
func (a *Archive) NoteRemoval(group raft.GroupID, number uint32, last raft.LogID, note string) {
	a.note(func() {
		delete(a.clock.untimed, group)
		r := removal{Number: number, Segment: a.clock.segment, awaitsPurge: true}
		if d, isMove := decodeDeparture(note); isMove {
			r.Moved = a.newMoved(group, last, d)
		}
		a.index.Removals = append(a.index.Removals, r)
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

// NextErasure returns the oldest file that must be rewritten, and the numbers of the removed groups. The value is false for a
// group whose entries stay. There are no numbers if nothing is due. The caller continues with [Archive.Erased] or [Archive.Forget].
func (a *Archive) NextErasure() (_ File, numbers map[uint32]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	x, before := &a.index, len(a.index.Removals)
	x.Removals = slices.DeleteFunc(x.Removals, func(r removal) bool { return !a.hasSegmentsOf(r) })
	if len(x.Removals) < before {
		a.listMovedGroups()
	}
	unfinished := slices.DeleteFunc(slices.Clone(x.Removals), func(r removal) bool { return r.Moved != nil && r.Moved.NextToShrink > r.Segment })
	a.isDirty = a.isDirty || (len(x.Removals) < before && len(a.files) > 0)
	numbers = map[uint32]bool{}
	for _, f := range a.files {
		for _, r := range unfinished {
			if r.isDue(f) {
				numbers[r.Number] = numbers[r.Number] || r.Moved == nil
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
		switch isErased, isListed := numbers[r.Number]; {
		case !isListed || !r.concerns(f):
		case r.Moved != nil:
			r.Moved.NextToShrink = max(r.Moved.NextToShrink, f.Segment+1)
		case isErased:
			a.index.Removals[i].Next = f.Segment + 1
		}
	}
}
