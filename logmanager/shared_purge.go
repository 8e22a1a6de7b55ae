package logmanager

import "slices"

// The bytes of a removed group are in the segments up to the one with its tombstone, and in files
// of retired segments that are used again. A purge begins a new segment in a clean file, and then
// frees all segments up to that one, as [Shared.Reclaim] frees any other. It stores nothing of its
// own: the replay finds the removal for as long as its segment exists.

// purge is what is left to do about removed groups. The numbers are those of segments; 0: none.
type purge struct {
	removedIn uint64 // has the latest removal that no call of Purge has covered
	asked     uint64 // is to be freed, once a new segment was begun
	upTo      uint64 // is being freed, with all before it
}

// Purge has the following calls of [Shared.Reclaim] and [Shared.Prepare] delete every file that may
// hold entries of a group that was removed. That copies the live entries of all other groups in
// those files, so it waits while the disk is nearly full. It reports whether a group was removed
// since the last call. A purge that a restart has interrupted needs another call.
//
// It does nothing, and returns false, while the files have the damaged log of a group. The new
// segment would make that loss final, although the next start may read them well.
func (s *Shared) Purge() bool {
	p := &s.purge
	damaged := func(g *sharedGroup) bool { return g.damagedIn > 0 }
	if p.removedIn == 0 || slices.ContainsFunc(s.groups, damaged) {
		return false
	}
	p.asked, p.removedIn = p.removedIn, 0
	return true
}

// beginPurge leaves no old bytes in the spare and in the segment that is written to.
func (s *Shared) beginPurge() error {
	if err := s.spares.stopReusing(s.purge.asked); err != nil {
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
	s.purge.upTo, s.purge.asked, s.plan.horizon = s.purge.asked, 0, s.last().number
	return nil
}

// purging reports whether the oldest segment has to go, however little that frees.
func (s *Shared) purging() bool { return s.segments[0].number <= s.purge.upTo }

// stopReusing keeps the files of the segments up to a number from being used again, and removes a
// spare that is made of a retired one.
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
