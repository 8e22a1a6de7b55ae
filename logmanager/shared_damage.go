package logmanager

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// A batch's head names its group, and has a checksum of its own. So a damaged payload costs one
// group its log up to there. Replay skips that group until an opening or a move has its whole
// state. If the missing entries turn out to be compacted, moved or covered by a snapshot, nothing
// is lost.

func (s *Shared) isolate(_ *segment, h *batch, payload []byte) bool {
	g := s.byNumber[h.group]
	if g == nil {
		g = s.declared(h.group, payload)
	}
	if g == nil || s.end == segmentHead {
		return false
	}
	s.log.Warn("log store: a batch is damaged; check the disk",
		"group", g.id, "file", s.last().name, "offset", s.end)
	s.lose(g, fmt.Sprintf("batch %d is damaged", h.sequence))
	s.clean = false
	return true
}

// lose notes that the batch being replayed leaves a group without its log.
func (s *Shared) lose(g *sharedGroup, why string) {
	s.noteShrinking(g)
	g.skipping, g.damagedIn = true, s.last().number
	if g.damage == nil {
		g.damage = fmt.Errorf("log store: %w: group %s: %s at offset %d: %s. Other groups are not "+
			"affected. Remove the group from this Host and start it again: it gets everything from its "+
			"other members", raft.ErrCorrupt, g.id, s.last().name, s.end, why)
	}
}

func (g *sharedGroup) heal() { g.damage, g.damagedIn = nil, 0 }

// settleDamage decides, at the end of the replay, which groups are lost.
func (s *Shared) settleDamage() error {
	for _, g := range s.groups {
		if g.damage == nil || !g.skipping && s.covered != nil && s.covered(g.id) >= g.base.Index {
			g.heal()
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
