package logmanager

import (
	"errors"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// move tracks the copying of one group's entries to the end of the log, which lets [Shared.Reclaim] free old segments.
// Only one move is being written or replayed at a time. A move may take many steps and span segments, and the group may
// keep appending meanwhile. The copy takes effect only with its final record, so it is safe to abandon it or to crash
// at any point.
type move struct {
	// group is the group whose entries are being copied out of old segments, or nil if no copy is in progress.
	group *sharedGroup
	copy  groupLog
}

// These constants limit how much one call of [Shared.Reclaim] copies out of old segments. No group can write during
// that call.
const (
	stepBytes = 1 << 20
	// stepExtents limits how many separate byte ranges are copied out of old segments at a time, because each may need
	// its own disk read.
	stepExtents = 256
)

// budget is how much an operation may still read from disk, in bytes and in separate byte ranges (extents).
type budget struct{ bytes, extents int }

func (b *budget) spent() bool { return b.bytes <= 0 || b.extents <= 0 }

// moveSome does one step of copying live entries out of the oldest segment. It adds the copies to the write buffer,
// which must be empty.
func (s *Shared) moveSome() error {
	left := budget{int(min(stepBytes, s.spares.maker.maxSize/4)), stepExtents}
	s.prefetchMoves(left)
	for p := &s.plan; len(p.moves) > 0 && !left.spent(); {
		if s.move.group == nil {
			g := p.moves[0]
			if g.unreadable || s.oldestSegmentOf(g) > 0 {
				p.moves = p.moves[1:]
				continue
			}
			s.move.begin(g, g.base)
		}
		entries, err := s.readForMove(&left)
		switch {
		case err == nil:
			err = s.addCopy(entries)
		case vfs.IsTransient(err):
			err = errors.Join(ErrAgain, err)
		default:
			s.log.Error("log store: a group's entries can't be read, so the log grows until the group "+
				"takes a snapshot or is removed; check the disk", "group", s.move.group.id, "error", err)
			s.move.group.unreadable = true
			s.move, p.valid, err = move{}, false, nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prefetchMoves asks the OS to read ahead the entries that are about to be copied out of the oldest segment.
func (s *Shared) prefetchMoves(left budget) {
	for _, g := range s.plan.moves {
		if left.spent() {
			return
		}
		copied := g.base.Index
		if g == s.move.group {
			copied = s.move.copy.last.Index
		}
		if s.oldestSegmentOf(g) == 0 {
			s.prefetch(&g.groupLog, s.segments, copied+1, g.last.Index, &left)
		}
	}
}

func (m *move) begin(g *sharedGroup, after raft.LogID) {
	*m = move{group: g}
	m.copy.reset(after)
}

// readForMove reads the next entries to be copied from old segments to the end of the log. It subtracts the amount read
// from the given budget.
func (s *Shared) readForMove(left *budget) ([]raft.Entry, error) {
	g, next := s.move.group, s.move.copy.last.Index+1
	n := g.extentOf(next)
	r := reader{maxBytes: min(left.bytes, batchBytes), next: next, hi: g.firstOf(n+left.extents) - 1}
	if err := s.collect(&r, &g.groupLog, s.segments); err != nil {
		return nil, err
	}
	left.bytes -= r.bytes
	left.extents -= g.extentOf(r.next-1) - n + 1
	return r.entries, nil
}

// addCopy appends entries that were read from old segments to the write buffer, as one batch. Once the group's last
// entry has been copied, the copies replace the originals.
func (s *Shared) addCopy(entries []raft.Entry) error {
	m, g := &s.move, s.move.group
	size := idRecordBytes + stateBytes(g.id, &g.state)
	for i := range entries {
		size += entries[i].FrameBytes()
	}
	if err := s.reserve(g.number, size); err != nil {
		return err
	}
	kind := byte(recordMoveMore)
	if m.copy.last == g.base {
		kind = recordMove
	}
	s.buf = appendID(s.buf, kind, m.copy.last)
	for i := range entries {
		s.addFrame(&m.copy, &entries[i])
	}
	s.open.records += uint32(1 + len(entries))
	if m.copy.last == g.last {
		s.buf = appendState(s.buf, g.id, &g.state)
		s.open.records++
		s.finishMove()
	}
	s.endBatch()
	return nil
}

// finishMove is called when all of a group's entries have been copied to the end of the log. It makes the group use the
// copies, so that the segments with the originals can be deleted.
func (s *Shared) finishMove() {
	g, l := s.move.group, s.move.copy
	l.number, l.hard, l.damage = g.number, g.hard, g.damage
	g.groupLog, s.move, s.mayRetire = l, move{}, true
	s.markDirty(g)
}
