package logarchive

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/jraft-go/jraft/raft"
)

// Source gives access to the archived and the live segments of a log. Package logmanager implements it.
type Source interface {
	// Number returns a group's number in the log, or 0 if the log does not have the group.
	Number(group raft.GroupID) uint32
	// Replay reports the records of the replica with the given number to h, from the segments first to last.
	Replay(group raft.GroupID, number uint32, first, last uint64, h *History)
	// Entries calls visit for a replica's entries from a place to the end of its segment, until visit returns false.
	Entries(from Place, visit func(*raft.Entry) bool) error
	// Verify reads all of an archived segment, and returns its first damage.
	Verify(f File) error
	// Seal continues the log in a new file, and keeps all earlier files from being recycled. It returns false if nothing was
	// written since the last time, or if it has to be tried again later.
	Seal() (bool, error)
}

// Place is the position of a batch of records.
type Place struct {
	Segment uint64
	Offset  int64
	// Number is the number in the log of the replica that has written the batch.
	Number uint32
}

// NoteSource records that the log is open.
func (a *Archive) NoteSource(s Source) { a.note(func() { a.source = s }) }

// Verify reads all archived segments, and returns an error for each damaged one. It returns nil if a is nil.
func (a *Archive) Verify() (damage []error) {
	if a == nil {
		return nil
	}
	for _, f := range a.Files() {
		if err := a.source.Verify(f); err != nil {
			damage = append(damage, err)
		}
	}
	return damage
}

// Part is a range of a group's log without a hole. A hole is left by an installed snapshot, and by a missing or damaged file.
type Part struct {
	// Base is the entry before the part. Its term is 0 if it is unknown.
	Base raft.LogID
	Last raft.Index
	// Committed is the last entry that is known to be committed. Before a hole, the group may have replaced the later ones.
	Committed raft.Index
}

// History locates the entries that a group's live log no longer has.
type History struct {
	// Parts is sorted, and never empty. The live log continues the last part.
	Parts []Part
	// Damage describes the first file that could not be read in full, or is nil.
	Damage error
	// Configuration is the last one that the files have, or zero.
	Configuration raft.Configuration

	source Source
	// runs is sorted, and covers all parts.
	runs []run
	// markers maps the end of each announced gap to the entry that announced it.
	markers map[raft.LogID]raft.LogID
	// isInterrupted is set if records may be missing before the next one.
	isInterrupted bool
	// repeated is the last entry of a replica that has come back to this Host, while it only repeats what an earlier replica had.
	// Otherwise it is nil.
	repeated *raft.LogID
}

// run is a range of entries with one term. They are in one segment, from the given place on, or else they are a gap.
type run struct {
	first, last raft.Index
	term        raft.Term
	at          Place
}

func (r *run) isGap() bool { return r.at.Segment == 0 }

// runBytes bounds how much of a segment is read to find an entry.
const runBytes = 1 << 20

// History reads all files, and returns a group's history up to the entry after which its live log begins.
func (a *Archive) History(group raft.GroupID, base raft.LogID) *History {
	h, former := a.replayFormerReplicas(group)
	if number := a.source.Number(group); number != 0 {
		a.source.Replay(group, number, former.Segment, math.MaxUint64, h)
	}
	h.repeated = nil
	h.ContinueAfter(base)
	return h
}

// NoHistory returns the history of a log that has no archive, and begins after base.
func NoHistory(base raft.LogID) *History {
	h := &History{}
	h.ContinueAfter(base)
	return h
}

// FormerHistory is like [Archive.History], but has all entries of the group's [FormerReplica] values, and no others.
func (a *Archive) FormerHistory(group raft.GroupID) *History {
	h, _ := a.replayFormerReplicas(group)
	return h
}

func (a *Archive) replayFormerReplicas(group raft.GroupID) (h *History, latest FormerReplica) {
	h = &History{source: a.source, markers: map[raft.LogID]raft.LogID{}}
	h.ContinueAfter(raft.LogID{})
	for _, f := range a.FormerReplicas() {
		if f.Group != group {
			continue
		}
		a.source.Replay(group, f.Number, latest.Segment, f.Segment, h)
		h.repeated = nil
		h.ContinueAfter(f.Last)
		h.Compacted(f.Committed)
		h.repeated, latest = new(raft.LogID), f
	}
	return h, latest
}

// skipIfRepeated reports whether a replica that has come back is still catching up with its predecessor. Its records must not cut
// the history short then, because it may get a snapshot in place of the remaining entries.
func (h *History) skipIfRepeated(id raft.LogID) bool {
	if h.repeated == nil || (id.Index != 0 && id != h.lastPart().Base && !h.has(id)) {
		return false
	}
	*h.repeated = id
	return true
}

func (h *History) lastPart() *Part { return &h.Parts[len(h.Parts)-1] }

// runsFrom returns the runs that end at or after an index.
func (h *History) runsFrom(i raft.Index) []run {
	return h.runs[sort.Search(len(h.runs), func(n int) bool { return h.runs[n].last >= i }):]
}

func (h *History) has(id raft.LogID) bool {
	runs := h.runsFrom(id.Index)
	return len(runs) > 0 && runs[0].first <= id.Index && runs[0].term == id.Term
}

// ContinueAfter records that the log ends with the given entry, which is zero for a new group. The earlier entries lead to
// that entry only if they include it, by Raft's Log Matching Property, or if they announce a gap up to it.
func (h *History) ContinueAfter(id raft.LogID) {
	h.isInterrupted = false
	if h.skipIfRepeated(id) {
		return
	}
	h.repeated = nil
	switch marker := h.markers[id]; {
	case h.has(id):
		h.dropFrom(id.Index + 1)
	case h.has(marker):
		h.dropFrom(marker.Index + 1)
		h.runs = append(h.runs, run{first: marker.Index + 1, last: id.Index, term: id.Term})
		h.lastPart().Last = id.Index
	default:
		h.dropFrom(id.Index)
		h.Parts = append(h.Parts, Part{Base: id, Last: id.Index})
	}
}

// dropFrom removes the entries from an index on, and the parts that are then empty.
func (h *History) dropFrom(i raft.Index) {
	last := max(i, 1) - 1
	n := sort.Search(len(h.runs), func(n int) bool { return h.runs[n].first > last })
	h.runs = h.runs[:n]
	h.Parts = slices.DeleteFunc(h.Parts, func(p Part) bool { return min(p.Last, last) <= p.Base.Index })
	if n > 0 {
		r, p := &h.runs[n-1], h.lastPart()
		r.last, p.Last, p.Committed = min(r.last, last), min(p.Last, last), min(p.Committed, last)
	}
}

// Truncate is like ContinueAfter, for a record that lacks the entry's term.
func (h *History) Truncate(last raft.Index) {
	id := raft.LogID{Index: last}
	switch p := h.lastPart(); {
	case h.isInterrupted:
	case last == p.Base.Index:
		id = p.Base
	case p.Base.Index < last && last <= p.Last:
		id.Term = h.runsFrom(last)[0].term
	}
	h.ContinueAfter(id)
}

// Compacted records that the member had compacted its log up to an index.
func (h *History) Compacted(i raft.Index) { h.lastPart().Committed = max(h.lastPart().Committed, i) }

// Append records an entry, and the place of its batch.
func (h *History) Append(e *raft.Entry, at Place) {
	if h.skipIfRepeated(e.ID()) {
		return
	}
	if previous := h.repeated; previous != nil {
		h.repeated = nil
		if previous.Index+1 == e.Index {
			h.ContinueAfter(*previous)
		}
	}
	if h.isInterrupted || e.Index != h.lastPart().Last+1 {
		h.ContinueAfter(raft.LogID{Index: e.Index - 1})
	}
	h.lastPart().Last = e.Index
	if end, ok := skipOf(e); ok {
		h.markers[end] = e.ID()
	}
	if e.Kind == raft.EntryConfiguration {
		if c, err := raft.DecodeConfiguration(e.Index, slices.Clone(e.Data)); err == nil {
			h.Configuration = c
		}
	}
	if n := len(h.runs); n > 0 {
		r := &h.runs[n-1]
		if r.last+1 == e.Index && r.term == e.Term && r.at.Segment == at.Segment && r.at.Number == at.Number &&
			at.Offset-r.at.Offset < runBytes {
			r.last = e.Index
			return
		}
	}
	h.runs = append(h.runs, run{e.Index, e.Index, e.Term, at})
}

// Interrupt records that some records can't be read.
func (h *History) Interrupt(damage error) {
	h.isInterrupted = true
	if h.Damage == nil {
		h.Damage = damage
	}
}

// Entries calls visit for the entries from first to last that the history has, and returns visit's first error. Of a gap, it
// visits only the last no-op.
func (h *History) Entries(first, last raft.Index, visit func(*raft.Entry) error) (err error) {
	for _, r := range h.runsFrom(first) {
		switch {
		case err != nil || max(first, r.first) > last:
			return err
		case !r.isGap():
			r.first, r.last = max(r.first, first), min(r.last, last)
			err = h.read(r, visit)
		case r.last <= last:
			err = visit(&raft.Entry{Index: r.last, Term: r.term, Kind: raft.EntryNoop})
		}
	}
	return err
}

// Count returns how many entries [History.Entries] visits.
func (h *History) Count(first, last raft.Index) (n int64) {
	for _, r := range h.runsFrom(first) {
		if r.isGap() {
			r.first = r.last
		}
		if lo, hi := max(first, r.first), min(last, r.last); lo <= hi {
			n += int64(hi - lo + 1)
		}
	}
	return n
}

func (h *History) read(r run, visit func(*raft.Entry) error) error {
	var failure error
	err := h.source.Entries(r.at, func(e *raft.Entry) bool {
		// The segment may also have entries that were replaced.
		if e.Index == r.first && e.Term == r.term {
			r.first++
			failure = visit(e)
		}
		return failure == nil && r.first <= r.last
	})
	switch {
	case err != nil:
		return err
	case failure == nil && r.first <= r.last:
		return fmt.Errorf("%w: entry %d is no longer in segment %d of the log", raft.ErrCorrupt, r.first, r.at.Segment)
	}
	return failure
}
