package logarchive

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file follows the log's writes, so that a running member can say how far back it reaches without reading the archive.

// event is either a start or a marker in a group's log. At a start, the log begins anew after the entry ID, so earlier entries
// don't lead to later ones. A marker is the configuration entry ID, which announces a gap of no-ops up to SkipTo.
type event struct {
	Segment uint64     `json:"segment"`
	ID      raft.LogID `json:"id"`
	SkipTo  raft.LogID `json:"skip_to,omitzero"`
	// Time is the first timestamp after a start, or zero if there is none yet. [Archive.DateStart] may lower it.
	Time time.Time `json:"time,omitzero"`
}

func (e event) isMarker() bool { return e.SkipTo.Index != 0 }

// lastStart returns the position of the last start, or -1.
func lastStart(events []event) int {
	i := len(events) - 1
	for i >= 0 && events[i].isMarker() {
		i--
	}
	return i
}

// clock tracks the timestamps of the appended entries. It spares most entries the lock.
type clock struct {
	segment uint64
	// latest is the latest timestamp of the segment if isTimed is set, and otherwise of the one before.
	latest  time.Time
	isTimed bool
	// untimed has the groups whose last start has no time yet.
	untimed map[raft.GroupID]bool
}

func (a *Archive) resumeClock() {
	if n := len(a.files); n > 0 && a.files[n-1].Segment+1 == a.index.FirstLive {
		a.clock.latest = a.files[n-1].To
	}
	for group, events := range a.index.Events { // order: the groups are independent
		if i := lastStart(events); i >= 0 && events[i].Time.IsZero() {
			a.clock.untimed[group] = true
		}
	}
}

func (a *Archive) note(change func()) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

// NoteSegment records that the following records are in the given segment.
func (a *Archive) NoteSegment(segment uint64) {
	a.note(func() {
		// A replay may begin again after damage.
		a.live = slices.DeleteFunc(a.live, func(f File) bool { return f.Segment >= segment })
		if n := len(a.live); n > 0 {
			a.live[n-1].To = a.clock.latest
		}
		a.live = append(a.live, File{Segment: segment, From: a.clock.latest})
		a.clock.segment, a.clock.isTimed = segment, false
	})
}

// NoteEntry records an appended entry.
func (a *Archive) NoteEntry(group raft.GroupID, e *raft.Entry) {
	if a == nil {
		return
	}
	c := &a.clock
	if end, ok := skipOf(e); ok {
		a.note(func() {
			a.index.Events[group] = append(a.index.Events[group], event{Segment: c.segment, ID: e.ID(), SkipTo: end})
		})
	}
	switch {
	case e.Time.IsZero():
	case !c.isTimed || c.untimed[group]:
		a.note(func() { a.setFirstTimes(group, e.Time) })
	case e.Time.After(c.latest):
		c.latest = e.Time
	}
}

// setFirstTimes takes a timestamp that is the first of its segment, or the first after its group's start.
func (a *Archive) setFirstTimes(group raft.GroupID, at time.Time) {
	c := &a.clock
	if f := &a.live[len(a.live)-1]; !c.isTimed && at.After(f.From) {
		f.From = at
	}
	if !c.isTimed || at.After(c.latest) {
		c.latest, c.isTimed = at, true
	}
	events := a.index.Events[group]
	if i := lastStart(events); i >= 0 && c.untimed[group] {
		events[i].Time = at
	}
	delete(c.untimed, group)
}

// skipOf returns the end of the gap that an entry announces.
func skipOf(e *raft.Entry) (end raft.LogID, isMarker bool) {
	if e.Kind != raft.EntryConfiguration {
		return end, false
	}
	c, err := raft.DecodeConfiguration(e.Index, e.Data)
	return c.SkipTo, err == nil && c.SkipTo.Index > e.Index
}

// NoteTruncation records that a group's entries after last are removed.
func (a *Archive) NoteTruncation(group raft.GroupID, last raft.Index) {
	a.note(func() {
		if events, ok := a.index.Events[group]; ok {
			a.index.Events[group] = slices.DeleteFunc(events, func(e event) bool { return e.isMarker() && e.ID.Index > last })
		}
	})
}

// NoteReset records that a group's log is empty, and continues after the given entry, which is zero for a new group.
func (a *Archive) NoteReset(group raft.GroupID, last raft.LogID) {
	a.note(func() {
		events := a.index.Events[group]
		// Adding or removing a gap loses no entry.
		if slices.ContainsFunc(events[lastStart(events)+1:], func(e event) bool { return e.SkipTo == last || e.ID == last }) {
			return
		}
		// The events of earlier segments stay, because this reset is not durable yet.
		events = slices.DeleteFunc(events, func(e event) bool { return e.Segment == a.clock.segment })
		a.index.Events[group] = append(events, event{Segment: a.clock.segment, ID: last})
		a.clock.untimed[group] = true
	})
}

// DateStart takes a snapshot of a group. If the log has begun anew after that snapshot, the entries continue every state
// that is later than the snapshot. In a quiet group, that time may be long before the first entry.
func (a *Archive) DateStart(group raft.GroupID, s *raft.SnapshotMeta) {
	a.mu.Lock()
	defer a.mu.Unlock()
	events := a.index.Events[group]
	// An imported snapshot has the time of another group, whose later states this log does not continue.
	if i := lastStart(events); i >= 0 && events[i].ID == s.Last && s.Configuration.Founded() && !s.Time.IsZero() &&
		s.Time.Before(events[i].Time) {
		events[i].Time = s.Time
		a.isDirty = a.isDirty || len(a.files) > 0
	}
}

// NoteLoss records that a live segment is damaged.
func (a *Archive) NoteLoss(segment uint64) { a.note(func() { a.index.lose(File{Segment: segment}) }) }

// Reach says from where a group's entries lead to the end of its log, without a hole.
type Reach struct {
	// Time is a moment after which every state of the group is continued by those entries. It is zero if unknown.
	Time time.Time
	// Base is the entry before those entries, if HasBase is set.
	Base    raft.LogID
	HasBase bool
}

// Reach returns the reach of a group's entries in the archive and the live log.
func (a *Archive) Reach(group raft.GroupID) Reach {
	a.mu.Lock()
	defer a.mu.Unlock()
	events := a.index.Events[group]
	if i := lastStart(events); i >= 0 && events[i].Segment >= a.index.Unbroken {
		return Reach{Time: events[i].Time, Base: events[i].ID, HasBase: true}
	}
	return Reach{Time: a.firstUnbrokenTime()}
}

func (a *Archive) firstUnbrokenTime() time.Time {
	for _, files := range [][]File{a.files, a.live} {
		for _, f := range files {
			if f.Segment >= a.index.Unbroken && !f.From.IsZero() {
				return f.From
			}
		}
	}
	return time.Time{}
}

// Beginning is a time before all entries.
var Beginning = time.Unix(0, 0).UTC()

// KeptSince returns a time after which no entry that the log has stored was given up, or zero if that is unknown. In a quiet
// log, that may be long before the oldest entry that is left.
func (a *Archive) KeptSince() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.keptSince()
}

func (a *Archive) keptSince() time.Time {
	switch {
	case a.index.Unbroken <= 1:
		return Beginning
	case !a.index.LostUntil.IsZero():
		return a.index.LostUntil
	}
	return a.firstUnbrokenTime()
}
