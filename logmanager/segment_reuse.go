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

// reuse turns the closed file of a retired segment into the spare. The file replaces an existing spare unless that is
// completely filled. There is never a second spare, so reuse takes no extra space. If reuse returns false, the caller
// removes the file.
func (p *spares) reuse(old *segment) bool {
	if !p.reusing.Load() || vfs.UsedElsewhere(p.maker.files, old.name) {
		return false
	}
	var replaced *segment
	p.mu.Lock()
	defer func() {
		p.mu.Unlock()
		if replaced != nil {
			p.free(replaced.file) // outside the lock, so that no Write waits for it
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

// convert turns a retired segment's file into the next segment. It returns nil if that fails.
func (m *segmentMaker) convert(old *segment) *segment {
	s := &segment{
		number: m.next, salt: segmentSalt(m.salt, m.next), size: old.size, filled: old.size, stale: true,
		// Keep the old segment number, so that a leftover file can't collide with a later spare.
		name: path.Join(m.dir, segmentName(old.number)+spareSuffix),
	}
	err := m.files.Rename(old.name, s.name)
	if err == nil {
		s.file, err = m.files.Open(s.name)
	}
	if err != nil {
		_ = m.files.Remove(s.name) // a leftover is removed when the store is next opened
		return nil
	}
	if m.writeHead(s) != nil {
		_ = m.discard(s) // a leftover is removed when the store is next opened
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
