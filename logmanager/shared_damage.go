package logmanager

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/raft"
)

// This file handles corruption that is found during log replay at startup.
//
// In the Shared store, a corrupt batch affects only one group, because the batch's header names the group and has a
// separate checksum. Replay skips that group's records up to its next checkpoint or full log copy. Nothing is lost if
// the skipped entries were compacted, copied to a newer segment, or covered by a snapshot.
//
// The Segments store can only skip its oldest segments entirely; see replayCovered.

func (s *Shared) isolate(_ *segment, h *batch, payload []byte) bool {
	if !s.dialect.isolatesDamage {
		return false
	}
	g := s.byNumber[h.group]
	if g == nil {
		g = s.declared(h.group, payload)
	}
	if g == nil || s.end == segmentHead {
		return false
	}
	s.log.Warn("log store: a batch is damaged; check the disk",
		"group", g.id, "file", s.last().name, "offset", s.end)
	if s.skipped == nil {
		s.skipped = fmt.Errorf("log store: %w: group %s: %s at offset %d: batch %d is damaged",
			raft.ErrCorrupt, g.id, s.last().name, s.end, h.sequence)
	}
	s.markLost(g, fmt.Sprintf("batch %d is damaged", h.sequence))
	s.archive.NoteLoss(s.last().number)
	s.clean = false
	return true
}

// SkippedDamage describes the first damaged batch that was skipped when the store was opened, or returns nil. The batch's
// group has lost its log only if [Shared.Load] fails for that group.
func (s *Shared) SkippedDamage() error { return s.skipped }

// markLost records that g's log is corrupt at the current replay position, and makes replay skip g's following records.
func (s *Shared) markLost(g *sharedGroup, why string) {
	s.noteShrinking(g)
	g.skipping, g.damagedIn = true, s.last().number
	if g.damage == nil {
		cause := fmt.Errorf("log store: %w: group %s: %s at offset %d: %s", raft.ErrCorrupt, g.id, s.last().name, s.end, why)
		g.damage = advice.Add(cause, "Other groups are not affected. If the group has a leader on another Host, remove it from this "+
			"Host and start it again: it gets everything from there. Otherwise this may be the only copy: keep it, and run raftctl dir verify")
	}
}

func (g *sharedGroup) clearDamage() { g.damage, g.damagedIn = nil, 0 }

// settleDamage decides, at the end of the replay, which groups have lost their logs to corruption.
func (s *Shared) settleDamage() error {
	for _, g := range s.groups {
		if g.damage == nil || (!g.skipping && s.covered != nil && s.covered(g.id) >= g.base.Index) {
			g.clearDamage()
			continue
		}
		g.groupLog = groupLog{state: state{number: g.number}, damage: g.damage}
		s.log.Error("log store: the log of a group is lost", "group", g.id, "error", g.damage)
		if s.visit != nil {
			r := Record{Kind: RecordLost, File: s.last().name, Offset: s.end, Group: g.id}
			if err := s.visit(&r); err != nil {
				return err
			}
		}
	}
	return nil
}

// replayCovered tries to open the log although segment numbers[at] is corrupt. It restarts the replay at a later
// segment, which is safe if snapshots cover all skipped entries. If they don't, or if the original error was not
// corruption, it returns that error.
func (s *Shared) replayCovered(numbers []uint64, at int, failure error) (streamEnd, error) {
	if s.covered == nil || (!errors.Is(failure, raft.ErrCorrupt) && !errors.Is(failure, errUnreadable)) {
		return streamEnd{}, failure
	}
	for first := max(at, 1); first < len(numbers); {
		s.undoReplay()
		last, failedAt, err := s.replayFrom(numbers[first:])
		if errors.Is(err, raft.ErrFormat) {
			return last, err
		}
		if err != nil {
			first += max(failedAt, 1)
			continue
		}
		if !s.allCovered() {
			break
		}
		s.log.Warn("log store: ignored damage to entries that a snapshot covers; check the disk",
			"error", failure, "first", s.segments[0].name)
		for _, number := range numbers[:first] {
			name := path.Join(s.dir, segmentName(number)+segmentSuffix)
			s.retired.add([]*segment{{number: number, name: name, closed: true}})
		}
		return last, nil
	}
	return streamEnd{}, failure
}

// undoReplay resets the in-memory state after a failed replay, so that replay can start again at a later segment.
func (s *Shared) undoReplay() {
	for _, seg := range s.segments {
		// The segment was only read, so an error from Close is harmless.
		_ = s.retired.closeLive(seg)
		s.archive.NoteLoss(seg.number)
	}
	s.segments, s.end, s.sequence, s.clean = nil, 0, 0, false
	s.groups, s.dirty, s.barriers, s.lastNumber = nil, nil, nil, 0
	clear(s.byID)
	clear(s.byNumber)
}

// allCovered reports whether snapshots cover all entries of the corrupt segments that replay has skipped.
func (s *Shared) allCovered() bool {
	return !slices.ContainsFunc(s.groups, func(g *sharedGroup) bool {
		return s.covered(g.id) < g.base.Index
	})
}
