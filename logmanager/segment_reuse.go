package logmanager

import (
	"path"

	"github.com/jraft-go/jraft/internal/vfs"
)

// Where writes are direct, the file of a retired segment becomes a new segment, because all its
// blocks were written before. Its old batches can't pass for new ones: their heads have another
// segment's number and salt.
//
// Only the last segment ever has old bytes after its batches. Releases that know nothing of reuse
// take them for an interrupted append, and remove them. Anywhere else they would be damage.

// reuse makes the closed file of a retired segment the spare, in place of one that is not filled
// yet. So the log takes no more space than without reuse. If it returns false, the caller removes
// the file.
func (p *spares) reuse(old *segment) bool {
	if !p.reusing.Load() || vfs.UsedElsewhere(p.maker.files, old.name) {
		return false
	}
	var replaced *segment
	p.mu.Lock()
	defer func() {
		p.mu.Unlock()
		if replaced != nil {
			p.free(replaced.file) // no Write should wait for that
		}
	}()
	m := &p.maker
	if p.closed || m.salt == 0 || old.number <= p.purged || old.size != m.fits(0) {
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

// convert turns a retired segment into the next one. It returns nil if that fails.
func (m *segmentMaker) convert(old *segment) *segment {
	s := &segment{
		number: m.next, salt: segmentSalt(m.salt, m.next), size: old.size, filled: old.size, stale: true,
		// With its old number, a file that is left behind is in no later spare's way.
		name: path.Join(m.dir, segmentName(old.number)+spareSuffix),
	}
	err := m.files.Rename(old.name, s.name)
	if err == nil {
		s.file, err = m.files.Open(s.name)
	}
	if err != nil {
		_ = m.files.Remove(s.name) // or at the next opening
		return nil
	}
	if m.writeHead(s) != nil {
		_ = m.discard(s) // likewise
		return nil
	}
	return s
}

// clearStale replaces the old bytes after the last batch with zeros, durably.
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
