package logmanager

import (
	"errors"
	"math"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

const (
	// batchBytes is how much payload a batch gets, unless a single record is larger. It bounds how
	// much a reader must scan to find an entry.
	batchBytes = 64 << 10

	// keepBytes bounds the buffer that is kept between writes.
	keepBytes = 4 << 20
)

var errUnfinished = errors.New("log store: an earlier write was interrupted by a panic")

// Write appends the writes to the stream, with one sync for all of them. See [Store].
func (s *Segments) Write(batch []Write) error { return s.write(batch) }

func (s *stream) write(batch []Write) error {
	if s.failed != nil {
		return s.failed
	}
	s.failed = errUnfinished // stays if an invariant check panics
	for s.done.writes < len(batch) {
		err := s.content.add(&batch[s.done.writes])
		if err != nil {
			return s.interrupt(err)
		}
		s.done = step{writes: s.done.writes + 1}
	}
	if err := s.flush(); err != nil {
		return s.interrupt(err)
	}
	s.done, s.failed = step{}, nil
	if s.mayRetire {
		s.content.retireFront()
	}
	return nil
}

// interrupt ends a Write with an error. After [ErrAgain] everything up to s.done is durable or in
// the buffer, and the rest was not begun.
func (s *stream) interrupt(err error) error {
	s.failed = err
	if errors.Is(err, ErrAgain) {
		s.failed = nil
	}
	return err
}

// step says how far a call of Write has come: it has added this number of writes, and of the next
// one the parts up to part and this number of entries.
type step struct {
	writes  int
	part    part
	entries int
}

type part uint8

const (
	hardStateAdded part = 1 + iota
	resetAdded
	truncateAdded
)

// add encodes one write into the buffer, and begins new segments as needed. If it can't create one,
// s.done says exactly what was added before.
func (s *Segments) add(w *Write) error {
	if w.empty() {
		return nil
	}
	g, err := s.group(w.Group)
	if err != nil {
		return err
	}
	if w.HardState != nil && s.done.part < hardStateAdded {
		if err := s.addHardState(g, *w.HardState); err != nil {
			return err
		}
		s.done.part = hardStateAdded
	}
	if w.Reset != (raft.LogID{}) && s.done.part < resetAdded {
		if err := s.addReset(g, w.Reset); err != nil {
			return err
		}
		s.done.part = resetAdded
	}
	if w.Truncate != 0 && w.Truncate <= g.last.Index && s.done.part < truncateAdded {
		if err := s.addTruncate(g, w.Truncate); err != nil {
			return err
		}
	}
	s.done.part = truncateAdded
	for ; s.done.entries < len(w.Entries); s.done.entries++ {
		if err := s.addEntry(g, &w.Entries[s.done.entries]); err != nil {
			return err
		}
	}
	if w.Compact > g.base.Index {
		s.compact(g, w.Compact)
	}
	// Not before: beginning a segment flushes, and that clears s.dirty.
	if !g.dirty {
		g.dirty = true
		s.dirty = append(s.dirty, g)
	}
	return nil
}

// group returns a group. If it is new, it is declared first.
func (s *Segments) group(id raft.GroupID) (*group, error) {
	g := s.byID[id]
	if g == nil {
		invariant.Check(id.Validate() == nil, "a group's id is valid", uint64(len(id)))
		g = &group{id: id}
		g.number = uint32(len(s.groups) + 1)
		if err := s.reserve(g.number, recordHead+4+len(id)); err != nil {
			return nil, err
		}
		s.buf = appendGroup(s.buf, g.number, id)
		s.open.records++
		s.addGroup(g)
	}
	return g, nil
}

func (s *Segments) addGroup(g *group) {
	s.groups = append(s.groups, g)
	s.byID[g.id] = g
}

func (s *Segments) addHardState(g *group, hs raft.HardState) error {
	invariant.Check(hs.Term >= g.hard.Term, "a hard state's term does not go back",
		uint64(g.hard.Term), uint64(hs.Term))
	invariant.Check(len(hs.Vote) <= raft.MaxIDBytes, "a vote is a peer id", uint64(len(hs.Vote)))
	if err := s.reserve(g.number, recordHead+8+raft.MaxVoteBytes); err != nil {
		return err
	}
	s.buf = appendHardState(s.buf, hs)
	s.open.records++
	g.hard = hs
	return nil
}

func (s *Segments) addTruncate(g *group, from raft.Index) error {
	invariant.Check(from > g.base.Index, "only entries above the base can be truncated",
		uint64(g.base.Index), uint64(from))
	// Invariant: no batch has an entry before a truncation. So a reader that begins at a batch finds
	// no truncated entries in it.
	s.endBatch()
	if err := s.reserve(g.number, recordHead+8); err != nil {
		return err
	}
	s.buf = appendTruncate(s.buf, from)
	s.open.records++
	g.truncate(from, s.last())
	return nil
}

func (s *Segments) addReset(g *group, id raft.LogID) error {
	invariant.Check(id.Index > 0 && id.Index >= g.base.Index && id.Term >= g.base.Term,
		"a reset does not take the log back", uint64(g.base.Index), uint64(id.Index), uint64(id.Term))
	invariant.Check(id.Term <= g.hard.Term, "a reset's term is not above the hard state's",
		uint64(g.hard.Term), uint64(id.Term))
	s.endBatch() // as for a truncation
	if err := s.reserve(g.number, recordHead+16); err != nil {
		return err
	}
	s.buf = appendReset(s.buf, id)
	s.open.records++
	s.noteShrinking(g)
	g.reset(id, s.last())
	return nil
}

// Compact implements [BoundedStore]. It does nothing while the buffer could not be written: what
// makes a segment superfluous may be in there.
func (s *Segments) Compact(id raft.GroupID, to raft.Index) {
	g := s.byID[id]
	if s.failed != nil || len(s.buf) > 0 || g == nil || to <= g.base.Index {
		return
	}
	s.compact(g, to)
	s.views.publish(g)
	if s.mayRetire {
		s.retireFront()
	}
}

// Room implements [BoundedStore]. A record is never split, so it returns the larger one of the
// space left in the current segment and the space that can follow it, not their sum.
func (s *Segments) Room() int64 { return s.room() }

func (s *stream) room() int64 {
	next := s.spares.room.Load()
	if next == math.MaxInt64 {
		return next
	}
	room := min(max(s.last().size-s.end, next-s.opening), s.spares.copyRoom.Load())
	return max(room-batchHead-alignment-closeBytes, 0)
}

// compact writes nothing. The first batch of the next segment records it.
func (s *Segments) compact(g *group, to raft.Index) {
	invariant.Check(to <= g.last.Index, "only existing entries can be compacted",
		uint64(g.last.Index), uint64(to))
	s.noteShrinking(g)
	g.compact(to)
}

func (s *Segments) addEntry(g *group, e *raft.Entry) error {
	invariant.Check(e.Index == g.last.Index+1, "entries have no gap",
		uint64(g.last.Index), uint64(e.Index))
	invariant.Check(e.Term >= g.last.Term && e.Term <= g.hard.Term,
		"an entry's term is between the last entry's and the hard state's",
		uint64(g.last.Term), uint64(e.Term), uint64(g.hard.Term))
	invariant.Check(len(e.Data) <= raft.MaxFrameData, "an entry fits into a frame",
		uint64(len(e.Data)))
	if err := s.reserve(g.number, e.FrameBytes()); err != nil {
		return err
	}
	s.buf = e.AppendFrame(s.buf)
	s.open.records++
	g.extend(e, s.last(), s.end+int64(s.head))
	return nil
}

// last returns the segment that is written to.
func (s *stream) last() *segment { return s.segments[len(s.segments)-1] }

// fresh reports whether the last segment has no batch yet.
func (s *stream) fresh() bool { return s.end == segmentHead && len(s.buf) == 0 }

// reserve makes sure that the open batch belongs to the group, and that a record of n bytes fits
// into it and into the last segment.
func (s *stream) reserve(number uint32, n int) error {
	if s.head >= 0 {
		payload := len(s.buf) - s.head - batchHead
		if s.open.group != number || payload > 0 && payload+n > batchBytes {
			s.endBatch()
		}
	}
	need := int64(n + closeBytes + alignment)
	if s.head < 0 {
		need += batchHead
	}
	if s.fresh() {
		need += s.content.openingBytes()
	}
	if s.end+int64(len(s.buf))+need > s.last().size {
		if err := s.rotate(int64(n)); err != nil {
			return err
		}
	}
	if s.fresh() {
		s.content.addOpening()
	}
	if s.head < 0 {
		s.beginBatch(number)
	}
	return nil
}

// rotate begins the next segment, in which a record of n bytes fits. The buffer is written to the
// old one, and durable before the new one gets its name.
func (s *stream) rotate(n int64) error {
	if err := s.flush(); err != nil {
		return err
	}
	if err := s.clearStale(); err != nil {
		return err
	}
	s.direct.close() // the next segment may need the descriptor
	need := segmentHead + s.content.openingBytes() + batchHead + n + alignment + closeBytes
	if s.version == sharedVersion {
		need += s.content.openingBytes() // with many groups, a segment must not be all opening
	}
	seg, err := s.spares.take(need)
	if err != nil {
		return err
	}
	s.push(seg)
	s.end, s.opening = segmentHead, segmentHead+s.content.openingBytes()
	s.preparer.notify()
	s.mayRetire = true // a group without entries may have needed only the old one
	return s.raiseMark()
}

func (s *Segments) openingBytes() int64 {
	n := int64(batchHead + alignment)
	for _, g := range s.groups {
		n += int64(stateBytes(g.id, &g.state))
	}
	return n
}

// addOpening adds the batch with which every segment begins: the state of every group. With it, the
// log can begin with this segment when the older ones are removed.
func (s *Segments) addOpening() {
	s.beginBatch(0)
	for _, g := range s.groups {
		s.buf = appendState(s.buf, g.id, &g.state)
		s.open.records++
	}
	s.endBatch()
}

func (s *stream) beginBatch(number uint32) {
	s.head = len(s.buf)
	s.open = batch{segment: s.last().number, sequence: s.sequence + 1, back: s.back, group: number}
	s.buf = append(s.buf, make([]byte, batchHead)...)
}

// endBatch completes the open batch, if there is one.
func (s *stream) endBatch() {
	if s.head < 0 {
		return
	}
	payload := s.head + batchHead
	s.open.payload = uint32(len(s.buf) - payload)
	for len(s.buf)%alignment != 0 { // the buffer begins at an aligned offset
		s.buf = append(s.buf, 0)
	}
	s.open.sum = raft.Checksum(s.buf[payload:])
	s.open.encode(s.buf[s.head:], s.last().salt)
	s.sequence++
	s.back++
	s.head = -1
	s.clean = false
}

// flush writes and syncs the buffer, and then publishes it to readers.
func (s *stream) flush() error {
	s.endBatch()
	if len(s.buf) > 0 {
		if err := s.sync(); err != nil {
			return err
		}
	}
	s.content.publish()
	return nil
}

func (s *Segments) publish() {
	for i, g := range s.dirty {
		g.dirty = false
		s.views.publish(g)
		s.dirty[i] = nil
	}
	s.dirty = s.dirty[:0]
}

// sync makes the buffer durable.
func (s *stream) sync() error {
	seg := s.last()
	done, err := s.writeDirect(seg)
	if err == nil && !done {
		err = s.writeCached(seg)
	}
	if err != nil {
		return err
	}
	s.durable.Store(s.sequence)
	s.end += int64(len(s.buf))
	s.buf = s.buf[:0]
	if cap(s.buf) > keepBytes {
		s.buf = nil
	}
	s.back = 0
	return nil
}

// writeCached writes and syncs the buffer. A write can lack space although the segment has all of
// its own: file systems that copy on write, such as btrfs and ZFS, put it elsewhere. It can be
// repeated, unlike a sync.
func (s *stream) writeCached(seg *segment) error {
	if _, err := seg.file.WriteAt(s.buf, s.end); err != nil {
		return retryable(storageError("write "+seg.name, err))
	}
	if err := seg.file.SyncData(); err != nil {
		return storageError("sync "+seg.name, err)
	}
	return nil
}

// writeClose ends the stream with a batch that says that the store was closed. After that, an
// incomplete batch before it is damage and not an interrupted write. Every segment has room for it.
func (s *stream) writeClose() error {
	if s.fresh() {
		return nil // the older segment is complete, which proves the same
	}
	s.beginBatch(0)
	at := len(s.buf)
	s.buf = endRecord(append(beginRecord(s.buf, recordClose), make([]byte, 7)...), at)
	s.open.records++
	if err := s.flush(); err != nil {
		return err
	}
	return s.raiseMark()
}
