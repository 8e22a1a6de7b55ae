package logmanager

import (
	"bufio"
	"errors"
	"path"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/vfs"
)

// This file extends [Shared.Purge] to the archive: it rewrites archived segments without the removed groups.

// eraseSome rewrites about one full segment's worth of files, so that it does not hold up the removal of segments for long.
func (s *stream) eraseSome() error {
	s.retired.removing.Lock()
	defer s.retired.removing.Unlock()
	if s.archive == nil || s.retired.closed {
		return nil
	}
	for left := s.spares.maker.maxSize; left > 0; {
		f, numbers := s.archive.NextErasure()
		if len(numbers) == 0 {
			break
		}
		left -= f.Bytes
		if err := s.eraseOrRemove(f, numbers); err != nil {
			return err
		}
	}
	return nil
}

// eraseOrRemove durably erases groups from a file, or else takes the file out of the archive. It may be retried after an
// error.
func (s *stream) eraseOrRemove(f logarchive.File, numbers map[uint32]bool) error {
	// Shorten the old file only after the directory's sync, because until then a crash may bring it back.
	release := s.spares.keepAllocated(path.Join(s.dir, f.Name()))
	defer release()
	erased, err := s.erase(f, numbers)
	if err == nil {
		if err := s.dirHandle.Sync(); err != nil {
			return storageError("sync "+s.dir, err)
		}
		s.archive.Erased(erased, numbers)
		return nil
	}
	if vfs.IsTransient(err) && !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	if err := s.skipIfPermanent(s.removeArchived(f)); err != nil {
		return err
	}
	s.archive.Forget(f)
	s.log.Warn("log store: can't erase a removed group from an archived segment, so the archive gives up the whole file; "+
		"take a new backup", "file", f.Name(), "error", err)
	return nil
}

// erase replaces a file by one without the batches of the given groups. It also leaves out what each purge adds, and what
// would soon fill the archive: the copies of other groups' entries, and the unused end of the segment.
func (s *stream) erase(f logarchive.File, numbers map[uint32]bool) (logarchive.File, error) {
	name := path.Join(s.dir, f.Name())
	old, err := s.openSealed(f.Segment, name)
	if err != nil {
		return f, err
	}
	keeps := func(h *batch, payload []byte) bool { return !numbers[h.group] && !isCopy(payload) }
	rewritten := &segment{number: old.number, salt: old.salt, size: segmentHead}
	hasRemoved := false
	err = eachBatch(old, segmentHead, func(_ int64, h *batch, payload []byte) error {
		hasRemoved = hasRemoved || numbers[h.group]
		if keeps(h, payload) {
			rewritten.size += batchHead + h.padded()
		}
		return nil
	})
	if err != nil || (!hasRemoved && rewritten.size > f.Bytes/2) {
		return f, errors.Join(err, old.file.Close())
	}
	temporary, err := s.writeTemporary(func(w *bufio.Writer) error {
		// Flush returns the errors of these writes.
		_, _ = w.Write(encodeSegmentHead(rewritten, s.owner, s.dialect.version))
		return eachBatch(old, segmentHead, func(_ int64, h *batch, payload []byte) error {
			if keeps(h, payload) {
				_, _ = w.Write(h.appendTo(w.AvailableBuffer(), old.salt))
				_, _ = w.Write(payload)
			}
			return nil
		})
	})
	if err := errors.Join(err, old.file.Close()); err != nil {
		return f, err
	}
	// With two steps, a segment never has two files. A crash between them leaves a name that overstates the size.
	if err := s.files.Rename(temporary, name); err != nil {
		return f, errors.Join(err, s.files.Remove(temporary))
	}
	f.Bytes = rewritten.size
	return f, s.files.Rename(name, path.Join(s.dir, f.Name()))
}
