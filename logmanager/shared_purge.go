package logmanager

import "slices"

// A removed group's data remains in the segments up to the one with its tombstone, and in reused files of retired
// segments. A purge starts a new segment in a clean file, and then frees all segments up to the tombstone's, in the
// same way as [Shared.Reclaim] frees any segment. The purge stores no state of its own, because after a restart, replay
// finds the removal record again unless its segment has been freed.

// purge tracks the progress of erasing removed groups from the files. Each field is a segment number, or 0 if unset.
type purge struct {
	removedIn uint64 // the segment with the latest removal since the last call of Purge
	requested uint64 // the segments up to this one will be freed once a new segment has been started
	upTo      uint64 // the segments up to this one are being freed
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

// beginPurge ensures that neither the spare nor the current segment contains old data, and schedules the older
// segments to be freed.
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

// purging reports whether a purge requires the oldest segment to be freed, however little space that gains.
func (s *Shared) purging() bool { return s.segments[0].number <= s.purge.upTo }

// stopReusing prevents the reuse of the files of segments up to number upTo, and removes the spare if it is a reused
// file.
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
