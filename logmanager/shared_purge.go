package logmanager

import "slices"

// This file implements purging, which erases the data of removed groups from the disk.
//
// Such data may be in any segment that was written before the removal, or left over in a recycled file. A purge
// therefore starts a new segment in a clean file. [Shared.Reclaim] then copies the other groups' entries out of the
// affected segments, so that those can be deleted.
//
// A purge stores no progress. If a restart interrupts it, the record of the removal is still in the log, and shows that
// a purge is needed.

// purge tracks the progress of erasing removed groups from the files. Each field is a segment number, or 0 if unset.
type purge struct {
	// removedIn is the log segment that records the latest removal of a group. [Shared.Purge] resets it to 0.
	removedIn uint64
	// requested is the newest segment that a scheduled [Shared.Purge] must delete. It is reset to 0 when the work
	// starts.
	requested uint64
	// upTo is the newest segment that the running purge must delete.
	upTo uint64
}

// Purge schedules the deletion of every file that may contain entries of a removed group. It reports whether a group
// was removed since the last call. If a restart interrupts the purge, call Purge again.
//
// Later calls of [Shared.Reclaim] and [Shared.Prepare] do the work. They must first copy the other groups' entries out
// of those files, so they wait while the disk is nearly full.
//
// Purge does nothing, and returns false, while a group has corrupt data whose loss no later segment has recorded. A
// restart may make that data readable again, but a purge starts a new segment, which would make the loss permanent.
func (s *Shared) Purge() bool {
	p := &s.purge
	damaged := func(g *sharedGroup) bool { return g.damagedIn > 0 }
	if p.removedIn == 0 || slices.ContainsFunc(s.groups, damaged) {
		return false
	}
	p.requested, p.removedIn = p.removedIn, 0
	s.archive.NotePurge()
	return true
}

// beginPurge starts to erase the data of removed groups. It switches the log to a segment file that has none of that
// data, keeps old files from being recycled, and schedules them for deletion.
func (s *Shared) beginPurge() error {
	if err := s.spares.stopReusing(s.purge.requested); err != nil {
		return err
	}
	if err := s.openNewSegment(); err != nil {
		return err
	}
	s.purge.upTo, s.purge.requested, s.plan.horizon = s.purge.requested, 0, s.last().number
	return nil
}

// openNewSegment buffers the checkpoint of a segment that has no other records.
func (s *Shared) openNewSegment() error {
	if !s.fresh() {
		if err := s.rotate(0); err != nil {
			return err
		}
	} else if err := s.clearStale(); err != nil {
		return err
	}
	s.addOpening()
	return nil
}

// purging reports whether the oldest segment must be deleted to erase a removed group's data, even if that frees little
// space.
func (s *Shared) purging() bool { return s.segments[0].number <= s.purge.upTo }

// stopReusing keeps the files of segments <= upTo from being reused, because they may contain a removed group's data.
// It also deletes an old file that is already waiting for reuse.
func (p *spares) stopReusing(upTo uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.purged = max(p.purged, upTo)
	old := p.ready
	if p.closed || old == nil || !old.stale {
		return nil
	}
	p.ready = nil
	return storageError("remove "+old.name, p.maker.discard(old))
}
