package logmanager

import "slices"

// This file erases the data of removed groups from the disk.
//
// Such data may remain in any segment up to the one that records the removal, and in recycled segment files. So a purge
// first starts a new segment in a clean file. It then lets [Shared.Reclaim] free all segments up to the one with the
// removal record. The purge's progress is not stored: if it is unfinished at a restart, replay finds the removal record
// again.

// purge tracks the progress of erasing removed groups from the files. Each field is a segment number, or 0 if unset.
type purge struct {
	// removedIn is the newest segment that records the removal of a group. Purge resets it to 0.
	removedIn uint64
	// requested is the newest segment that Purge has asked to delete. It is set only until the purge begins, which
	// requires starting a new segment.
	requested uint64
	// upTo is the newest segment that the running purge must delete.
	upTo uint64
}

// Purge makes later calls of [Shared.Reclaim] and [Shared.Prepare] delete every file that may contain entries of a
// removed group. The live entries of other groups in those files must be copied first, so the purge is postponed
// while the disk is nearly full. Purge reports whether a group was removed since the last call. If a restart
// interrupts the purge, call Purge again.
//
// Purge does nothing, and returns false, while the files contain a group's corrupt log. Starting a new segment would
// make the loss of that log permanent, although the files may be readable again after a restart.
func (s *Shared) Purge() bool {
	p := &s.purge
	damaged := func(g *sharedGroup) bool { return g.damagedIn > 0 }
	if p.removedIn == 0 || slices.ContainsFunc(s.groups, damaged) {
		return false
	}
	p.requested, p.removedIn = p.removedIn, 0
	return true
}

// beginPurge begins to erase the data of removed groups. It ensures that the current and the next segment file contain
// none of that data, and schedules the older segments for deletion.
func (s *Shared) beginPurge() error {
	if err := s.spares.stopReusing(s.purge.requested); err != nil {
		return err
	}
	if !s.fresh() {
		if err := s.rotate(0); err != nil {
			return err
		}
	} else if err := s.clearStale(); err != nil {
		return err
	}
	s.addOpening()
	s.purge.upTo, s.purge.requested, s.plan.horizon = s.purge.requested, 0, s.last().number
	return nil
}

// purging reports whether the oldest segment must be deleted to erase a removed group's data, even if that frees little
// space.
func (s *Shared) purging() bool { return s.segments[0].number <= s.purge.upTo }

// stopReusing keeps the files of the segments up to number upTo from being recycled, because they may contain a removed
// group's data. If the preallocated next segment is a recycled file, stopReusing deletes it.
func (p *spares) stopReusing(upTo uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.purged = upTo
	old := p.ready
	if p.closed || old == nil || !old.stale {
		return nil
	}
	p.ready = nil
	return storageError("remove "+old.name, p.maker.discard(old))
}
