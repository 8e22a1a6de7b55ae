package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// Write appends the writes to the log, with one sync for all of them; see [Store]. A write that is inconsistent with
// its group's log fails the store permanently. Use [Shared.Admit] to filter such writes out first.
func (s *Shared) Write(batch []Write) error {
	err := s.write(batch)
	s.plan.horizon = s.last().number
	return err
}

func (s *Shared) add(w *Write) error {
	if w.empty() {
		return nil
	}
	g := s.byID[w.Group]
	if s.done.part == 0 {
		o := projectLog(w.Group, g)
		if err := o.apply(w, s.dialect); err != nil {
			invariant.Check(!s.dialect.assertsWrites, "a write fits its log: "+err.Error())
			return err
		}
	}
	if g == nil {
		var err error
		if g, err = s.declare(w.Group); err != nil {
			return err
		}
	}
	if w.HardState == nil && w.Reset == (raft.LogID{}) && w.Truncate == 0 {
		// Fast path: there is no hard state, reset or truncation to encode, so skip the loop below.
		s.done.part = truncateAdded
	}
	for ; s.done.part < truncateAdded; s.done.part++ {
		if err := s.addPart(g, w, s.done.part+1); err != nil {
			return err
		}
	}
	for ; s.done.entries < len(w.Entries); s.done.entries++ {
		e := &w.Entries[s.done.entries]
		if err := s.reserveRecord(g, e.FrameBytes()); err != nil {
			return err
		}
		s.addFrame(&g.groupLog, e)
		s.archive.NoteEntry(g.id, e)
	}
	s.compact(g, w.Compact)
	return nil
}

// declare adds a new group.
func (s *Shared) declare(id raft.GroupID) (*sharedGroup, error) {
	number := s.lastNumber + 1
	for number == 0 || s.byNumber[number] != nil { // skip numbers that are in use after a wraparound
		number++
	}
	if err := s.reserve(number, recordHead+4+len(id)); err != nil {
		return nil, err
	}
	s.buf = appendGroup(s.buf, number, id)
	s.open.records++
	s.archive.NoteReset(id, raft.LogID{})
	return s.addGroup(number, id), nil
}

// reserveRecord makes room for a record of up to n bytes that changes g. The caller appends it.
func (s *Shared) reserveRecord(g *sharedGroup, n int) error {
	if err := s.reserve(g.number, n); err != nil {
		return err
	}
	s.open.records++
	s.markDirty(g)
	return nil
}

// addPart buffers the hard state, reset or truncation of w, if any. p selects which.
func (s *Shared) addPart(g *sharedGroup, w *Write, p part) error {
	switch {
	case p == hardStateAdded && w.HardState != nil:
		if err := s.reserveRecord(g, recordHead+8+raft.MaxVoteBytes); err != nil {
			return err
		}
		s.buf, g.hard = appendHardState(s.buf, *w.HardState), *w.HardState
	case p == resetAdded && w.Reset != (raft.LogID{}):
		if err := s.reserveRemoval(g, idRecordBytes, w.Reset.Index); err != nil {
			return err
		}
		s.buf = appendReset(s.buf, w.Reset)
		s.noteShrinking(g)
		g.reset(w.Reset)
		s.archive.NoteReset(g.id, w.Reset)
	case p == truncateAdded && w.Truncate != 0 && w.Truncate <= g.last.Index:
		last := g.idAt(w.Truncate - 1)
		if err := s.reserveRemoval(g, s.dialect.cutBytes(), last.Index); err != nil {
			return err
		}
		s.buf = s.dialect.appendCut(s.buf, last)
		// A truncation may free old segments, except in format version 1 (cutsByIndex), which needs the truncated
		// entries to replay the log.
		if !s.dialect.cutsByIndex {
			s.noteShrinking(g)
		}
		g.cut(last)
		s.archive.NoteTruncation(g.id, last.Index)
	}
	return nil
}

// reserveRemoval makes room in the write buffer for a truncation or reset record of n bytes. last is the index at which
// g's log will end afterwards.
func (s *Shared) reserveRemoval(g *sharedGroup, n int, last raft.Index) error {
	if s.dialect.cutsByIndex {
		// Start a new batch. Readers scan a batch from its beginning, so the removed entries must not share a batch
		// with their replacements.
		s.endBatch()
	}
	if err := s.reserveRecord(g, n); err != nil {
		return err
	}
	s.addBarrier(g, last)
	return nil
}

func (s *Shared) addFrame(l *groupLog, e *raft.Entry) {
	p := place{s.last(), s.end + int64(s.batchStart), s.end + int64(len(s.buf))}
	l.extend(e, p, s.dialect.spanBytes)
	s.buf = e.AppendFrame(s.buf)
}

// Compact is like [Segments.Compact]. It ignores an index that the group's log does not have.
func (s *Shared) Compact(id raft.GroupID, to raft.Index) {
	g := s.byID[id]
	if s.failed != nil || len(s.buf) > 0 || g == nil || to > g.last.Index {
		return
	}
	s.compact(g, to)
	s.publish()
	if s.mayRetire {
		s.retireFront()
	}
}

// compact compacts g's log in memory only, so it works on a full disk. The compaction is stored later, in the
// checkpoint at the start of the next segment.
func (s *Shared) compact(g *sharedGroup, to raft.Index) {
	if to > g.base.Index {
		s.noteShrinking(g)
		g.compact(to)
	}
}

// noteShrinking must be called before entries are removed from g's log. It schedules a check for deletable segments. It
// also cancels any unfinished copying of g's entries, which may include the removed ones.
func (s *Shared) noteShrinking(g *sharedGroup) {
	if s.move.group == g {
		s.move = move{}
	}
	s.mayRetire = s.mayRetire || s.oldestSegmentOf(g) <= s.oldestNeeded
	s.plan.valid, g.unreadable = false, false
	s.markDirty(g)
}

func (s *Shared) openingBytes() int64 {
	n := int64(batchHead + alignment + s.tombstones.bytes)
	for _, g := range s.groups {
		n += int64(stateBytes(g.id, &g.state))
	}
	return n
}

// addOpening adds a new segment's first batch to the write buffer. The batch is a checkpoint with the state of every
// group, and the tombstones of removed groups. After it, older segments are needed only for their log entries.
func (s *Shared) addOpening() {
	s.beginBatch(0)
	for _, g := range s.groups {
		if g.damage != nil {
			s.buf, g.damagedIn = appendLost(s.buf, g.number, g.id), 0
		} else {
			s.buf = appendState(s.buf, g.id, &g.state)
		}
	}
	for _, id := range s.tombstones.order {
		s.buf = appendRemove(s.buf, id, s.tombstones.notes[id])
	}
	s.open.records = uint32(len(s.groups) + len(s.tombstones.order))
	s.endBatch()
	s.last().hasOpening, s.mayRetire, s.plan.valid = true, true, false
	s.archive.NoteSegment(s.last().number)
}

// change durably writes the store's internal records, such as the removal of a group. The callback must append them to
// the write buffer. After a retryable failure ([ErrAgain]), they stay buffered.
func (s *Shared) change(add func() error) error {
	if s.failed != nil {
		return s.failed
	}
	// Mark the store as failed until the write completes, so that it stays failed if the write panics.
	s.failed = errUnfinished
	err := s.flush()
	if err == nil {
		err = add()
	}
	if err == nil {
		err = s.flush()
	}
	if err == nil && s.mayRetire {
		s.retireFront()
	}
	return s.interrupt(err)
}
