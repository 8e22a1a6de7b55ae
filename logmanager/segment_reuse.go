package logmanager

import (
	"path"

	"github.com/jraft-go/jraft/internal/vfs"
)

// With direct I/O, the file of a retired segment is reused for a new segment, because all its blocks have already
// been written once. Its old batches can't be mistaken for new ones: their headers have another segment's number and
// salt.
//
// Only the last segment ever has old bytes after its batches. Releases that predate reuse treat those bytes as an
// interrupted append, and remove them. In any other segment, old bytes would count as corruption.

// reuse recycles the closed file of an obsolete segment as the next segment. If a next segment has already been
// preallocated, reuse replaces it, unless it has been completely zero-filled. Only one such file is kept, so recycling
// takes no extra space. If reuse returns false, the caller must delete the old file.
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

// clearStale durably zeroes the old bytes after the last batch, if the last segment is a reused file.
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
