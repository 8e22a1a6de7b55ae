package logmanager

import (
	"errors"
	"slices"
)

// This file ends a segment before it is full, so that the entries of a quiet log can leave the disk in time.

// Seal implements logarchive.Source.
func (h historySource) Seal() (bool, error) {
	s := h.log
	// A new segment would make the loss of a damaged group permanent; see [Shared.Purge].
	isDamaged := slices.ContainsFunc(s.groups, func(g *sharedGroup) bool { return g.damagedIn > 0 })
	// On a full disk, the rest of the segment may be the log's last room.
	isFull := s.spares.maker.free() < 4*max(s.spares.maker.firstSize, s.opening)
	if s.sequence == s.sealed || isDamaged || isFull {
		return false, nil
	}
	err := s.change(s.beginCleanSegment)
	if errors.Is(err, ErrAgain) {
		return false, nil
	}
	s.sealed = s.sequence
	return err == nil, err
}

// beginCleanSegment continues the log in a file that has no old data.
func (s *Shared) beginCleanSegment() error {
	if err := s.spares.startOver(s.last().number, s.end); err != nil {
		return retryable(err)
	}
	return s.openNewSegment()
}

// startOver keeps the files of segments <= upTo from being reused, and plans a next segment of the given size. Segments that stay
// mostly empty would crowd entries out of the archive.
func (p *spares) startOver(upTo uint64, size int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	m, old := &p.maker, p.ready
	p.purged, m.size = upTo, min((size/m.firstSize+1)*m.firstSize, m.maxSize)
	if p.closed || old == nil {
		return nil
	}
	p.ready = nil
	return storageError("remove "+old.name, m.discard(old))
}
