package logmanager

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// gapBytes is the largest gap between two extents that a reader reads across, to save a system call.
const gapBytes = 2 << 10

// Read is like [Segments.Read]. Its cost does not depend on what other groups have written.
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
		if lo < r.hi && s.dialect.spanBytes == 0 { // a sparse index is read sequentially, and needs no prefetching
			s.prefetch(&l, segments, lo, r.hi, &budget{maxBytes, prefetchExtents})
		}
		err := s.collect(&r, &l, segments)
		if err == nil {
			return r.entries, nil
		}
		if !errors.Is(err, raft.ErrCompacted) {
			return dst, err
		}
		// A segment was removed during the read. Retry with the current index, because the entries may have been copied
		// to a newer segment.
	}
}

// prefetchExtents bounds the reads that one call of Read starts ahead of time.
const prefetchExtents = 4096

// prefetch starts to read ahead those entries from lo to hi that were written with direct I/O. They may be scattered,
// and the disk is much faster if it gets all requests at once.
func (s *Shared) prefetch(l *groupLog, segments []*segment, lo, hi raft.Index, left *budget) {
	// last and covered are the segment and the end offset of the previous prefetch request. They prevent requesting a
	// range twice.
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

// collect reads the entries from r.next to r.hi into r, until r is full.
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

// span reads the entries that element n of l's index covers. It is for a sparse index, which gives only a starting
// offset, so it scans the batches from there.
func (r *reader) span(l *groupLog, n int) error {
	r.minRead = windowBytes
	return r.batches(l.number, l.extents[n].offset(r.segment), min(r.hi, l.firstOf(n+1)-1))
}

// extents reads the group's entries in the current segment, starting with element n of l's index. It is for a dense
// index, which gives the exact byte ranges of the entries.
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

// readEnd returns the offset in seg at which a single read that begins at extent n should end. The read includes nearby
// later extents, up to entry hi.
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
