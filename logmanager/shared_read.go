package logmanager

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// gapBytes is how much of other groups a reader reads along, to save a system call.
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
		if lo < r.hi {
			s.prefetch(&l, segments, lo, r.hi, &budget{maxBytes, prefetchExtents})
		}
		err := s.collect(&r, &l, segments)
		if err == nil {
			return r.entries, nil
		}
		if !errors.Is(err, raft.ErrCompacted) {
			return dst, err
		}
		// A segment was retired meanwhile. The next view says whether the entries were moved.
	}
}

// prefetchExtents bounds the reads that one call of Read starts ahead of time.
const prefetchExtents = 4096

// prefetch starts to read the entries from lo to hi that were written past the page cache. They may
// be scattered, and the disk is much faster with all requests at once.
func (s *Shared) prefetch(l *groupLog, segments []*segment, lo, hi raft.Index, left *budget) {
	var number, covered uint32 // the last request ends there
	for n := l.extentOf(lo); l.firstOf(n) <= hi && !left.spent(); n++ {
		x := l.extents[n]
		left.bytes, left.extents = left.bytes-int(x.bytes), left.extents-1
		seg := segments[x.in(segments)]
		if !seg.uncached.Load() || x.segment == number && x.at < covered ||
			s.retired.acquire(s.files, seg) != nil {
			continue
		}
		number, covered = x.segment, l.reach(n, hi)
		vfs.Prefetch(seg.file, int64(x.at), int64(covered-x.at))
		if s.retired.release(seg) {
			s.preparer.notify()
		}
	}
}

// collect reads what r asks for.
func (s *Shared) collect(r *reader, l *groupLog, segments []*segment) error {
	for r.next <= r.hi && !r.full {
		n := l.extentOf(r.next)
		seg := segments[l.extents[n].in(segments)]
		if err := s.retired.acquire(s.files, seg); err != nil {
			return fmt.Errorf("log store: read entry %d: %w", r.next, err)
		}
		r.over(seg)
		err := r.extents(l, n)
		if s.retired.release(seg) {
			s.preparer.notify()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// extents collects entries from extent n on, as long as they are in the same segment.
func (r *reader) extents(l *groupLog, n int) error {
	number, covered := l.extents[n].segment, uint32(0)
	for ; r.next <= r.hi && !r.full && l.extents[n].segment == number; n++ {
		x, to := l.extents[n], min(r.hi, l.firstOf(n+1)-1)
		if x.at >= covered {
			covered = l.reach(n, r.hi)
			r.least = int(covered - x.at)
		}
		if err := r.batch(int64(x.at), int64(x.at+x.bytes), to); err != nil {
			return err
		}
		if r.next <= to && !r.full {
			return corrupt(r.segment.name, int64(x.at), fmt.Sprintf("entry %d is missing", r.next))
		}
	}
	return nil
}

// reach returns where one read should end that begins with extent n, for entries up to hi.
func (l *groupLog) reach(n int, hi raft.Index) uint32 {
	first := l.extents[n]
	end := first.at + first.bytes
	for n++; l.firstOf(n) <= hi && end-first.at < windowBytes; n++ {
		x := l.extents[n]
		if x.segment != first.segment || x.at-end > gapBytes {
			break
		}
		end = x.at + x.bytes
	}
	return end
}
