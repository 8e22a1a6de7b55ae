package logmanager

import (
	"errors"
	"io/fs"
	"path"

	"github.com/jraft-go/jraft/raft"
)

// This file creates and removes the files that package logarchive decides on.

// removeOrArchive takes the given closed segments out of the log, and keeps the archive within its limits. It may be
// retried after an error.
func (s *stream) removeOrArchive(list []*segment) error {
	// Evict first. After a crash, the segments before a reset would otherwise seem to lead up to the newly archived ones.
	if err := s.evictArchived(list); err != nil || len(list) == 0 {
		return err
	}
	if err := s.linkIntoArchive(list); err != nil {
		return err
	}
	if err := s.removeSegments(list); err != nil {
		return err
	}
	return s.evictArchived(nil)
}

// linkIntoArchive gives segments a second name. Unlike a renaming, that leaves the log whole at each step.
func (s *stream) linkIntoArchive(list []*segment) error {
	if s.archive == nil {
		return nil
	}
	if err := s.renameOutdated(); err != nil {
		return err
	}
	for _, seg := range list {
		if s.archive.Has(seg.number) {
			continue
		}
		f, wanted := s.archive.Admit(seg.number, seg.size, s.freeForArchive())
		if !wanted {
			s.archive.NoteLoss(seg.number)
		} else if err := s.files.Link(seg.name, path.Join(s.dir, f.Name())); err != nil {
			s.archive.NoteLoss(seg.number)
			s.log.Warn("log store: can't keep compacted entries for a recovery; the file system may lack hard links", "error", err)
		} else {
			s.archive.Add(f)
		}
	}
	return storageError("sync "+s.dir, s.dirHandle.Sync())
}

// renameOutdated corrects the times in the names of archived files. Until then a restart learns the right time from the
// record of the truncation, so this must happen before that record leaves the live log.
func (s *stream) renameOutdated() error {
	for {
		outdated, corrected, found := s.archive.Outdated()
		if !found {
			return nil
		}
		name := path.Join(s.dir, outdated.Name())
		if err := s.files.Rename(name, path.Join(s.dir, corrected.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return storageError("rename "+name, err)
		}
		s.archive.Add(corrected)
	}
}

// evictArchived removes or recycles the files that the archive gives up. The segments in leaving may still have their
// names in the log.
func (s *stream) evictArchived(leaving []*segment) error {
	if s.archive == nil {
		return nil
	}
	for _, f := range s.archive.Evict(s.freeForArchive()) {
		seg := &segment{number: f.Segment, size: f.Bytes, name: path.Join(s.dir, f.Name())}
		hasOneName := s.archive.Has(seg.number) && (len(leaving) == 0 || seg.number < leaving[0].number)
		if !hasOneName || !s.hasItsSize(seg) || !s.spares.reuse(seg) {
			if err := s.spares.removeFile(seg.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return storageError("remove "+seg.name, err)
			}
		}
		s.archive.Forget(f)
	}
	return nil
}

// hasItsSize reports whether a file is as large as its name says. An operator may have truncated it to make room.
func (s *stream) hasItsSize(seg *segment) bool {
	file, err := s.files.OpenRead(seg.name)
	if err != nil {
		return false
	}
	size, err := file.Size()
	return errors.Join(err, file.Close()) == nil && size == seg.size
}

// freeForArchive returns the disk's free space, or 0 if the log is short of room, which may also be due to a quota.
func (s *stream) freeForArchive() int64 {
	if s.spares.room.Load() <= s.spares.maker.maxSize {
		return 0
	}
	return s.spares.maker.free()
}

// withArchived puts the archived segments before the live ones, if the log is opened to read them.
func (s *stream) withArchived(live []uint64) (numbers []uint64) {
	s.archived = map[uint64]string{}
	for _, f := range s.archive.ToRead() {
		s.archived[f.Segment] = f.Name()
		numbers = append(numbers, f.Segment)
	}
	return append(numbers, live...)
}

// noteOpening reports to the archive that the last segment has just got its first batch.
func (s *Shared) noteOpening() {
	var last raft.Index
	if len(s.groups) > 0 {
		last = s.groups[0].last.Index
	}
	s.archive.NoteSegment(s.last().number, last)
}
