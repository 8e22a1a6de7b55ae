package logmanager

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

func (s *Shared) replayAll(numbers []uint64) (streamEnd, error) {
	last, at, err := s.replayFrom(numbers)
	if err != nil && !s.dialect.isolatesDamage {
		last, err = s.replayCovered(numbers, at, err)
	}
	if err != nil {
		return last, err
	}
	// The store may have stopped while it was copying a group's entries out of old segments. Discard such an incomplete
	// copy.
	s.move = move{}
	return last, s.settleDamage()
}

// sharedBatch is the parser's state for one batch of records while the log is replayed.
type sharedBatch struct {
	*Shared
	number uint32
	// g is the Raft group that the batch belongs to. It is nil for store-wide metadata, and for a group that replay has
	// not created yet.
	g     *sharedGroup
	at    int64 // the offset of the current record
	opens bool  // the batch is the first of its segment
	// listed counts the groups seen so far in a segment's first batch, which must list every group.
	listed int
	// extends is true once this batch has appended an entry to its group's log.
	extends bool
	// copying is true while the batch replays entries that garbage collection moved here from older segments.
	copying bool
	// seen is the current record, as it is passed to Scan's callback. It is skipped if its Kind is empty.
	seen Record
}

var errBadRecord = errors.New("the record is malformed, or is inconsistent with the records before it")

// replay updates the in-memory state from one batch of log records. The caller has verified its checksum.
func (s *Shared) replay(seg *segment, h *batch, payload []byte) error {
	b := sharedBatch{
		Shared: s, number: h.group, g: s.byNumber[h.group], at: s.end + batchHead,
		opens: s.end == segmentHead,
	}
	s.clean, seg.hasOpening = false, true
	if b.opens {
		s.archive.NoteSegment(seg.number)
	}
	for i := range h.records {
		b.seen = Record{File: seg.name, Offset: s.end}
		n, err := b.next(payload)
		if errors.Is(err, raft.ErrFormat) {
			return fmt.Errorf("log store: %s at offset %d: %w", seg.name, s.end, err)
		}
		if err != nil {
			return corrupt(seg.name, s.end, fmt.Sprintf("batch %d: record %d: %v", h.sequence, i, err))
		}
		if s.visit != nil && b.seen.Kind != "" {
			if err := s.visit(new(b.seen)); err != nil {
				return err
			}
		}
		payload, b.at = payload[n:], b.at+int64(n)
	}
	if len(payload) != 0 {
		return corrupt(seg.name, s.end, fmt.Sprintf("batch %d: bytes after the last record", h.sequence))
	}
	if b.opens && (h.group != 0 || b.listed != len(s.groups)) {
		return corrupt(seg.name, s.end, "the segment does not begin with the state of all groups")
	}
	return nil
}

// next applies the record at the start of rest, and returns its size.
func (b *sharedBatch) next(rest []byte) (int, error) {
	n, kind, ok := recordSize(rest)
	if !ok {
		return 0, errBadRecord
	}
	if isEntry(kind) {
		return n, b.entry(rest[:n])
	}
	body, ok := recordBody(rest[:n])
	switch {
	case !ok:
	case kind > b.dialect.lastKind:
		return 0, format.Unknown("the kind of a record", kind)
	case b.number == 0:
		ok = b.applyStoreRecord(kind, body)
	case b.g == nil:
		b.g = b.declared(b.number, rest)
		if b.g == nil {
			return 0, fmt.Errorf("group %d is not declared", b.number)
		}
		b.archive.NoteReset(b.g.id, raft.LogID{})
		b.seen.Kind, b.seen.Group = RecordGroup, b.g.id
	default:
		b.seen.Group = b.g.id
		ok = b.applyGroupRecord(kind, body)
	}
	if !ok {
		return 0, fmt.Errorf("kind %d: %w", kind, errBadRecord)
	}
	return n, nil
}

// declared replays the record that creates a group (recordGroup), and returns the new group. It returns nil unless
// payload begins with a valid record of that kind.
func (s *Shared) declared(number uint32, payload []byte) *sharedGroup {
	n, kind, ok := recordSize(payload)
	if !ok || kind != recordGroup {
		return nil
	}
	body, _ := recordBody(payload[:n])
	found, id, ok := decodeGroup(body)
	if !ok || found != number {
		return nil
	}
	return s.addIfNew(number, id)
}

func (s *Shared) addIfNew(number uint32, id raft.GroupID) *sharedGroup {
	if number == 0 || id.Validate() != nil || s.byNumber[number] != nil || s.byID[id] != nil ||
		(s.dialect.groupsInOrder && number != s.lastNumber+1) {
		return nil
	}
	return s.addGroup(number, id)
}

func (b *sharedBatch) applyStoreRecord(kind byte, body []byte) bool {
	switch {
	case kind == recordClose && !b.opens:
		b.clean, b.seen.Kind = true, RecordClose
		return len(body) == 7
	case kind == recordRemove:
		id, note, ok := decodeRemove(body)
		if ok {
			b.remove(id, note)
		}
		b.seen.Kind, b.seen.Group = RecordRemove, id
		return ok
	case kind == recordState && b.opens:
		id, said, ok := decodeState(body)
		if !ok {
			return false
		}
		g := b.listedGroup(said.number, id)
		b.seen.Kind, b.seen.HardState, b.seen.At = RecordState, said.hard, said.last
		return g != nil && g.resume(&said) && b.takeCompaction(g, said.base)
	case kind == recordLost && b.opens:
		number, id, _ := decodeGroup(body)
		g := b.listedGroup(number, id)
		if g != nil {
			b.markLost(g, "its log was found damaged before this segment began")
			g.damagedIn = 0
		}
		return g != nil
	}
	return false
}

// listedGroup looks up a group from the list at the start of a segment. In the oldest segment, it creates the group
// instead. It returns nil if the list contradicts earlier records.
func (b *sharedBatch) listedGroup(number uint32, id raft.GroupID) *sharedGroup {
	b.listed++
	b.seen.Group = id
	if len(b.segments) == 1 {
		g := b.addIfNew(number, id)
		if g != nil {
			// The group's earlier records have been deleted, so accept the state stored at the start of this segment
			// without verifying it.
			g.skipping = true
		}
		return g
	}
	g := b.byNumber[number]
	if g == nil || g.id != id || (b.dialect.groupsInOrder && number != uint32(b.listed)) {
		return nil
	}
	return g
}

// takeCompaction replays base, g's last compacted entry as recorded at the start of a segment. It returns false if base
// contradicts the log. Format version 1 only validates base; version 2 also compacts up to it.
func (b *sharedBatch) takeCompaction(g *sharedGroup, base raft.LogID) bool {
	switch {
	case b.dialect.compactsAtOpening:
		return g.rebase(base)
	case base.Index < g.base.Index:
		return b.frontRemoved()
	}
	return g.idAt(base.Index) == base
}

// resume reports whether g's replayed hard state and last entry match a stored checkpoint. If g's earlier records were
// corrupt or deleted, g first adopts the checkpoint, with an empty log.
func (g *sharedGroup) resume(said *state) bool {
	if g.skipping {
		g.skipping, g.hard = false, said.hard
		g.reset(said.last)
	}
	return g.hard == said.hard && g.last == said.last && g.last.Term <= g.hard.Term
}

// rebase replays a compaction of g's log up to base, and returns false if base contradicts the log. It clears g's
// corruption error once the corrupt entries are compacted.
func (g *sharedGroup) rebase(base raft.LogID) bool {
	if base.Index < g.base.Index {
		return true
	}
	if base.Index > g.base.Index {
		g.compact(base.Index)
	}
	g.clearDamage()
	return g.base == base
}

func (b *sharedBatch) applyGroupRecord(kind byte, body []byte) bool {
	g := b.g
	id, isID := decodeID(body)
	switch {
	case b.copying:
		return kind == recordState && b.closeMove(body)
	case kind == recordMove || kind == recordMoveMore:
		// Garbage collection moved the following entries here. A move normally starts with recordMove, but that record
		// may have been deleted, so recordMoveMore can start one too.
		b.copying = true
		if kind == recordMove || b.move.group != g {
			b.move.begin(g, id)
		}
		return isID && b.move.copy.last == id
	case g.skipping:
	case kind == recordHardState && len(body) >= 8 && len(body) <= 8+raft.MaxVoteBytes:
		before := g.hard.Term
		g.hard = raft.HardState{Term: raft.Term(binary.LittleEndian.Uint64(body))}
		g.hard.SetVote(body[8:])
		b.seen.Kind, b.seen.HardState = RecordHardState, g.hard
		return g.hard.Term >= before
	// In format version 1, a truncation or reset never follows entries in the same batch, so the record is invalid.
	case b.extends && b.dialect.cutsByIndex:
		return false
	case kind == recordReset:
		return isID && b.reset(id)
	default:
		return b.cut(kind, body)
	}
	return true
}

func (b *sharedBatch) reset(id raft.LogID) bool {
	g := b.g
	if id.Index == 0 || id.Term > g.hard.Term {
		return false
	}
	b.addBarrier(g, id.Index)
	g.reset(id)
	b.archive.NoteReset(g.id, id)
	g.clearDamage()
	b.seen.Kind, b.seen.At = RecordReset, id
	return true
}

func (b *sharedBatch) cut(kind byte, body []byte) bool {
	last, ok := b.dialect.decodeCut(kind, body, &b.g.groupLog)
	if ok {
		b.addBarrier(b.g, last.Index)
		b.g.cut(last)
		b.archive.NoteTruncation(b.g.id, last.Index)
		b.seen.Kind, b.seen.At.Index = RecordTruncate, last.Index+1
	}
	return ok
}

func (b *sharedBatch) closeMove(body []byte) bool {
	id, said, ok := decodeState(body)
	if !ok || id != b.g.id || said.last != b.move.copy.last || !b.g.resume(&said) {
		return false
	}
	b.finishMove()
	b.copying, b.seen.Kind, b.seen.At = false, RecordMove, said.last
	return b.g.rebase(said.base)
}

func (b *sharedBatch) entry(frame []byte) error {
	e, _, err := raft.DecodeFrame(frame)
	if err != nil {
		return err
	}
	if b.g == nil {
		return fmt.Errorf("group %d is not declared", b.number)
	}
	b.seen.Kind, b.seen.Group, b.seen.Entry = RecordEntry, b.g.id, e
	l := &b.g.groupLog
	switch {
	case b.copying:
		l = &b.move.copy
	case b.g.skipping:
		return nil
	case e.Term > l.hard.Term:
		return fmt.Errorf("entry %v in term %d", e.ID(), l.hard.Term)
	}
	if e.Index != l.last.Index+1 || e.Term < l.last.Term {
		return fmt.Errorf("entry %v follows entry %v", e.ID(), l.last)
	}
	l.extend(&e, place{b.last(), b.end, b.at}, b.dialect.spanBytes)
	if !b.copying {
		b.archive.NoteEntry(b.g.id, &e)
	}
	b.extends = true
	return nil
}
