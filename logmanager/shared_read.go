package logmanager

import (
	"errors"
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// gapBytes is the largest gap between two byte ranges that are still fetched with a single read, to save a system call.
const gapBytes = 2 << 10

// readBuffers pools the buffers of windows. Allocating one costs more than the rest of a small read.
var readBuffers = sync.Pool{New: func() any { return new([windowBytes]byte) }}

// Read appends a group's entries from lo to hi to dst; see [Segments.Read]. It seeks directly to the entries, so its
// cost does not depend on how much other groups have written.
func (s *Shared) Read(
	id raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry,
) ([]raft.Entry, error) {
	for {
		l, segments := s.view(id)
		if l.damage != nil {
			return dst, l.damage
		}
		if lo <= l.base.Index {
			return dst, fmt.Errorf("log store: read entry %d, the log begins with %d: %w",
				lo, l.base.Index+1, raft.ErrCompacted)
		}
		r := reader{maxBytes: maxBytes, next: lo, hi: min(hi, l.last.Index), entries: dst}
		// Prefetch the entries, which may be scattered on disk. A store with spanBytes > 0 reads sequentially, and
		// needs no prefetch.
		if lo < r.hi && s.dialect.spanBytes == 0 {
			s.prefetch(&l, segments, lo, r.hi, &budget{maxBytes, prefetchExtents})
		}
		buffer := readBuffers.Get().(*[windowBytes]byte)
		r.data = buffer[:0]
		err := s.collect(&r, &l, segments)
		readBuffers.Put(buffer)
		if err == nil {
			return r.entries, nil
		}
		if !errors.Is(err, raft.ErrCompacted) {
			return dst, err
		}
		// A segment was deleted during the read. Look the entries up again, because they may have been copied to a
		// newer segment.
	}
}

// prefetchExtents limits how many separate byte ranges one call of Read asks the OS to read ahead.
const prefetchExtents = 4096

// prefetch asks the OS to read ahead the entries from lo to hi, because a disk serves scattered reads much faster if it
// gets them all at once. It does so only for segments written with direct I/O, whose data is not in the page cache.
func (s *Shared) prefetch(l *groupLog, segments []*segment, lo, hi raft.Index, left *budget) {
	// Track where the previous prefetch ended, to avoid requesting a range twice.
	var last *segment
	var covered int64
	for n := l.extentOf(lo); l.firstOf(n) <= hi && !left.spent(); n++ {
		left.bytes, left.extents = left.bytes-int(l.bytesOf(n)), left.extents-1
		x := &l.extents[n]
		if last != nil && x.offset(last) < covered {
			continue
		}
		seg := segments[x.in(segments)]
		if !seg.uncached.Load() || s.retired.acquire(s.files, seg) != nil {
			continue
		}
		last, covered = seg, l.readEnd(seg, n, hi)
		vfs.Prefetch(seg.file, x.offset(seg), covered-x.offset(seg))
		if s.retired.release(seg) {
			s.preparer.notify()
		}
	}
}

// collect reads the entries from r.next to r.hi, stopping early at r's size limit.
func (s *Shared) collect(r *reader, l *groupLog, segments []*segment) error {
	for r.next <= r.hi && !r.full {
		n := l.extentOf(r.next)
		seg := segments[l.extents[n].in(segments)]
		if err := s.retired.acquire(s.files, seg); err != nil {
			return fmt.Errorf("log store: read entry %d: %w", r.next, err)
		}
		r.setSegment(seg)
		var err error
		if s.dialect.spanBytes > 0 {
			err = r.span(l, n)
		} else {
			err = r.extents(l, n)
		}
		if s.retired.release(seg) {
			s.preparer.notify()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// span reads the entries of l.extents[n] by scanning the file. It is for stores that don't index exact byte ranges.
func (r *reader) span(l *groupLog, n int) error {
	r.minRead = windowBytes
	return r.batches(l.number, l.extents[n].offset(r.segment), min(r.hi, l.firstOf(n+1)-1))
}

// extents reads entries from the current segment, starting at l.extents[n]. It is for stores that index exact byte
// ranges.
func (r *reader) extents(l *groupLog, n int) error {
	var covered int64
	for ; r.next <= r.hi && !r.full && l.extents[n].isIn(r.segment); n++ {
		at, to := l.extents[n].offset(r.segment), min(r.hi, l.firstOf(n+1)-1)
		if at >= covered {
			covered = l.readEnd(r.segment, n, r.hi)
			r.minRead = int(covered - at)
		}
		if err := r.batch(at, at+l.bytesOf(n), to); err != nil {
			return err
		}
		if r.next <= to && !r.full {
			return corrupt(r.segment.name, at, fmt.Sprintf("entry %d is missing", r.next))
		}
	}
	return nil
}

// readEnd returns the end offset of a single read that covers the byte range l.extents[n] and the nearby ranges after
// it, up to entry hi.
func (l *groupLog) readEnd(seg *segment, n int, hi raft.Index) int64 {
	first := l.extents[n].offset(seg)
	end := first + l.bytesOf(n)
	for n++; l.firstOf(n) <= hi && end-first < windowBytes; n++ {
		at := l.extents[n].offset(seg)
		if at >= seg.size || at-end > gapBytes {
			break
		}
		end = at + l.bytesOf(n)
	}
	return end
}
