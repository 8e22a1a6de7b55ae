package logmanager

import (
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// replay carries out the records of a batch, whose checksum is right. Anything inconsistent is
// damage or a bug, never an interrupted write.
func (s *Segments) replay(seg *segment, h *batch, payload []byte) error {
	bad := func(what string) error {
		return corrupt(seg.name, s.end, fmt.Sprintf("batch %d: %s", h.sequence, what))
	}
	opening := s.end == segmentHead
	b := replayed{s: s, seg: seg, opening: opening, first: s.frontRemoved() && len(s.segments) == 1}
	if opening && (h.group != 0 || !b.first && int(h.records) != len(s.groups)) {
		return bad("the segment does not begin with the state of all groups")
	}
	s.clean = false
	if !opening && h.group > 0 && int(h.group) <= len(s.groups) {
		b.g = s.groups[h.group-1]
	}
	for i := range h.records {
		n, kind, ok := recordSize(payload)
		if !ok {
			return bad(fmt.Sprintf("record %d is truncated", i))
		}
		body, ok := recordBody(payload[:n])
		if !ok {
			return bad(fmt.Sprintf("record %d has the wrong checksum", i))
		}
		if what := b.record(int(i), h, kind, payload[:n], body); what != "" {
			if err := checkKind(kind, payload[:n]); err != nil {
				return fmt.Errorf("log store: %s at offset %d: %w", seg.name, s.end, err)
			}
			return bad(fmt.Sprintf("record %d: %s", i, what))
		}
		if err := b.report(kind, payload[:n], body); err != nil {
			return err
		}
		payload = payload[n:]
	}
	if len(payload) != 0 {
		return bad("bytes after the last record")
	}
	return nil
}

// replayed is a batch being replayed.
type replayed struct {
	s       *Segments
	seg     *segment
	g       *group // nil: none yet, or the batch is the store's own
	opening bool
	first   bool // the stream begins with this batch, because older segments were removed
	entries bool // the batch had an entry before
}

// record carries out one record. It returns what is wrong with it, or "".
func (b *replayed) record(i int, h *batch, kind byte, record, body []byte) string {
	switch {
	case b.opening:
		g, ok := decodeState(body)
		if kind != recordState || !ok {
			return "not a group's state"
		}
		if b.first {
			return b.begin(g)
		}
		known := b.s.groups[i]
		if g.number != known.number || g.id != known.id || g.hard != known.hard || g.last != known.last ||
			!b.s.baseFits(known, g.base) {
			return fmt.Sprintf("the state of group %s is not that at the end of the last segment", g.id)
		}
	case h.group == 0:
		if kind != recordClose || len(body) != 7 || h.records != 1 {
			return "not a close record"
		}
		b.s.clean = true
	case kind == recordGroup:
		return b.declare(h, body)
	case b.g == nil:
		return fmt.Sprintf("group %d is not declared", h.group)
	case kind == recordHardState:
		if len(body) < 8 || len(body)-8 > raft.MaxVoteBytes {
			return "not a hard state"
		}
		term := raft.Term(binary.LittleEndian.Uint64(body))
		hs := raft.HardState{Term: term}
		hs.SetVote(body[8:])
		if hs.Term < b.g.hard.Term {
			return fmt.Sprintf("the term goes back from %d to %d", b.g.hard.Term, hs.Term)
		}
		b.g.hard = hs
	case kind == recordTruncate:
		return b.truncate(body)
	case kind == recordReset:
		return b.reset(body)
	default:
		return b.entry(record)
	}
	return ""
}

// begin adds a group as the first segment describes it. The entries up to the last one at that time
// are gone, so that one is the base now.
func (b *replayed) begin(g *group) string {
	if int(g.number) != len(b.s.groups)+1 || b.s.byID[g.id] != nil || g.id.Validate() != nil ||
		g.hard.Term < g.last.Term {
		return "not the state of a new group"
	}
	g.base = g.last
	b.s.addGroup(g)
	return ""
}

// baseFits reports whether a recorded state can have this base: the log was compacted up to there.
func (s *Segments) baseFits(g *group, base raft.LogID) bool {
	if base.Index < g.base.Index {
		return s.frontRemoved()
	}
	return base.Index <= g.last.Index && g.termAt(base.Index) == base.Term
}

func (b *replayed) declare(h *batch, body []byte) string {
	if len(body) < 5 || binary.LittleEndian.Uint32(body) != h.group ||
		int(h.group) != len(b.s.groups)+1 {
		return "not a new group"
	}
	g := &group{id: raft.GroupID(body[4:])}
	g.number = h.group
	if b.s.byID[g.id] != nil || g.id.Validate() != nil {
		return "not a new group's id"
	}
	b.s.addGroup(g)
	b.g = g
	return ""
}

func (b *replayed) truncate(body []byte) string {
	if len(body) != 8 || b.entries {
		return "not a truncation"
	}
	from := raft.Index(binary.LittleEndian.Uint64(body))
	if from <= b.g.base.Index || from > b.g.last.Index {
		return fmt.Sprintf("truncation from %d, the entries are %d to %d",
			from, b.g.base.Index+1, b.g.last.Index)
	}
	b.g.truncate(from, b.seg)
	return ""
}

func (b *replayed) reset(body []byte) string {
	if len(body) != 16 || b.entries {
		return "not a reset"
	}
	id := raft.LogID{
		Term:  raft.Term(binary.LittleEndian.Uint64(body)),
		Index: raft.Index(binary.LittleEndian.Uint64(body[8:])),
	}
	if id.Index == 0 || id.Index < b.g.base.Index || id.Term > b.g.hard.Term {
		return fmt.Sprintf("reset to %v, the base is %v, the term is %d", id, b.g.base, b.g.hard.Term)
	}
	b.g.reset(id, b.seg)
	return ""
}

func (b *replayed) entry(record []byte) string {
	e, _, err := raft.DecodeFrame(record)
	if err != nil {
		return err.Error()
	}
	if e.Index != b.g.last.Index+1 || e.Term < b.g.last.Term {
		return fmt.Sprintf("entry %v follows entry %v", e.ID(), b.g.last)
	}
	b.g.extend(&e, b.seg, b.s.end)
	b.entries = true
	return ""
}
