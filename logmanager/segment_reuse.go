package logmanager

import (
	"path"

	"github.com/jraft-go/jraft/internal/vfs"
)

// This file recycles obsolete segment files. With direct I/O, overwriting used blocks is faster than writing newly
// allocated ones. Old data can't pass as new, because every batch header depends on its segment's number and checksum
// salt.
//
// Recovery tolerates old data only in the last segment, so it is zeroed before the next segment starts. Releases that
// predate recycling discard it as a torn write.

// reuse tries to recycle the closed file of an obsolete segment as the next segment. If it returns false, the caller
// must delete the file.
//
// To save space, only one spare file is kept. An existing spare is replaced only if its zero-filling is unfinished.
func (p *spares) reuse(old *segment) bool {
	if !p.reusing.Load() || vfs.UsedElsewhere(p.maker.files, old.name) {
		return false
	}
	var replaced *segment
	p.mu.Lock()
	defer func() {
		p.mu.Unlock()
		if replaced != nil {
			// Free the replaced file's disk space after unlocking, so that this does not block a Write.
			p.free(replaced.file)
		}
	}()
	m := &p.maker
	if p.closed || m.salt == 0 || old.number <= p.purged || old.size != m.affordableSize(0) {
		return false
	}
	if p.ready != nil {
		if p.ready.filled == p.ready.size || m.files.Remove(p.ready.name) != nil {
			return false
		}
		replaced = p.ready
	}
	p.ready = m.convert(old)
	return p.ready != nil
}

// convert recycles the file of an obsolete segment as the next segment, by renaming it and writing a new header. It
// returns nil if that fails.
func (m *segmentMaker) convert(old *segment) *segment {
	s := &segment{
		number: m.next, salt: segmentSalt(m.salt, m.next), size: old.size, filled: old.size, stale: true,
		// Use the old segment's number in the temporary name. If the file is left behind, it then can't collide with
		// the temporary file of a later segment.
		name: path.Join(m.dir, segmentName(old.number)+spareSuffix),
	}
	err := m.files.Rename(old.name, s.name)
	if err == nil && isArchived(old.name) {
		// A crash could otherwise bring the file back into the archive, with the new header.
		err = m.dirHandle.Sync()
	}
	if err == nil {
		s.file, err = m.files.Open(s.name)
	}
	if err != nil {
		// Ignore the error. A leftover temporary file is removed when the store is next opened.
		_ = m.files.Remove(s.name)
		return nil
	}
	if m.writeHead(s) != nil {
		// Ignore the error. A leftover temporary file is removed when the store is next opened.
		_ = m.discard(s)
		return nil
	}
	return s
}

// clearStale zeroes and syncs the unused part of the current segment, if its file was recycled and may still contain
// old data.
func (s *stream) clearStale() error {
	seg := s.last()
	if !seg.stale {
		return nil
	}
	if err := vfs.Zero(seg.file, s.end, seg.size); err != nil {
		return retryable(storageError("clear the end of "+seg.name, err))
	}
	seg.stale, seg.filled = false, s.end
	return storageError("sync "+seg.name, seg.file.Sync())
}
