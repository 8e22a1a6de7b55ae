package logarchive

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps the entries of replicas that have moved to other Hosts. The new replicas begin with a snapshot, so only the
// former ones can continue an older backup. Such a replica is a removal whose erasure waits for the deletion of its group.

// Departure is what a Host knows of a replica when that moves away. It replaces the facts in the replica's snapshots.
type Departure struct {
	// Life and Origin are those of the group's configuration.
	Life   uint64 `json:"life"`
	Origin uint32 `json:"origin"`
	// Committed is the last entry that is known to be committed, and Time is its timestamp, or zero.
	Committed raft.Index `json:"committed"`
	Time      time.Time  `json:"time,omitzero"`
	// Age is the Options.ArchiveAge that goes on limiting the entries.
	Age time.Duration `json:"age,omitempty"`
}

// These are the flags in the first byte of a tombstone's note. The group's life ID may follow that byte.
const (
	// GroupContinues means that the group continues without this member.
	GroupContinues = 1 << iota
	// KeepsEntries means that the note has a [Departure].
	KeepsEntries
)

const departureNoteBytes = 1 + 5*8

// Note returns the note for the replica's tombstone.
func (d Departure) Note() []byte {
	note := []byte{GroupContinues | KeepsEntries}
	for _, n := range []uint64{d.Life, uint64(d.Origin), uint64(d.Committed), raft.EncodeTime(d.Time), uint64(d.Age)} {
		note = binary.LittleEndian.AppendUint64(note, n)
	}
	return note
}

func decodeDeparture(note string) (d Departure, ok bool) {
	if len(note) < departureNoteBytes || note[0]&KeepsEntries == 0 {
		return d, false
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64([]byte(note[1+8*i:][:8])) }
	d = Departure{Life: field(0), Origin: uint32(field(1)), Committed: raft.Index(field(2)), Age: time.Duration(field(4))}
	d.Time, _ = raft.DecodeTime(field(3)) // an invalid time counts as unknown
	return d, true
}

// moved is the part of a [removal] that describes a replica whose entries are kept.
type moved struct {
	Departure
	Group raft.GroupID `json:"group"`
	Last  raft.LogID   `json:"last"`
	// Start is the last start of the replica's log. It is zero if that was in a segment that is gone.
	Start event `json:"start,omitzero"`
	// NextToShrink is the oldest segment that may still have the copies and the unused end that a purge leaves.
	NextToShrink uint64 `json:"next_to_shrink"`
}

// newMoved returns nil if the replica has no entry that is worth keeping, as after a move to this Host that was canceled.
func (a *Archive) newMoved(group raft.GroupID, last raft.LogID, d Departure) *moved {
	isAhead := func(r removal) bool { return r.keeps(group) && !r.Moved.Last.Less(last) }
	if last.Index == 0 || slices.ContainsFunc(a.index.Removals, isAhead) {
		return nil
	}
	m := &moved{Departure: d, Group: group, Last: last, NextToShrink: a.index.FirstLive}
	m.Committed = min(m.Committed, last.Index)
	events := a.index.Events[group]
	if i := lastStart(events); i >= 0 {
		m.Start = events[i]
	}
	a.movedGroups[group] = true
	return m
}

func (r removal) keeps(group raft.GroupID) bool { return r.Moved != nil && r.Moved.Group == group }

func (a *Archive) listMovedGroups() {
	clear(a.movedGroups)
	for _, r := range a.index.Removals {
		if r.Moved != nil {
			a.movedGroups[r.Moved.Group] = true
		}
	}
}

// NoteTombstone records a group's tombstone. Unless its note has a [Departure], the next purge erases the group's former replicas.
// NoteTombstone reports whether there are any to erase.
func (a *Archive) NoteTombstone(group raft.GroupID, note string) (needsPurge bool) {
	a.note(func() {
		if _, isMove := decodeDeparture(note); isMove || !a.movedGroups[group] {
			return
		}
		for i, r := range a.index.Removals {
			if r.keeps(group) {
				a.index.Removals[i] = removal{Number: r.Number, Segment: r.Segment, awaitsPurge: true}
			}
		}
		delete(a.movedGroups, group)
		needsPurge = true
	})
	return needsPurge
}

// FormerReplica is a replica that has moved away, and whose entries the files may still have.
type FormerReplica struct {
	Departure
	Group raft.GroupID
	// Number is the replica's number in the log, and Segment is the last segment with its records.
	Number  uint32
	Segment uint64
	Last    raft.LogID
	// Reach says from where the entries lead to Last. It is zero if a later segment is gone.
	Reach Reach
}

// FormerReplicas returns the replicas that have moved away, in the order in which they left. It returns nil if a is nil.
func (a *Archive) FormerReplicas() (all []FormerReplica) {
	a.note(func() {
		keptSince := a.keptSince()
		for _, r := range a.index.Removals {
			m := r.Moved
			if m == nil || !a.hasSegmentsOf(r) {
				continue
			}
			f := FormerReplica{Departure: m.Departure, Group: m.Group, Number: r.Number, Segment: r.Segment, Last: m.Last}
			switch {
			case m.Start.Segment >= max(a.index.Unbroken, 1):
				f.Reach = Reach{Time: m.Start.Time, Base: m.Start.ID, HasBase: true}
			case r.Segment >= a.index.Unbroken:
				f.Reach.Time = keptSince
			}
			all = append(all, f)
		}
	})
	return all
}

// HasFormerReplica reports whether entries are kept of a replica of the group that has moved away.
func (a *Archive) HasFormerReplica(group raft.GroupID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.movedGroups[group]
}
