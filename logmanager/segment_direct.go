package logmanager

import (
	"errors"

	"github.com/jraft-go/jraft/internal/vfs"
)

// direct appends to the last segment with direct I/O, which writes durably in one system call. See decision 22 in
// docs/internals/decisions.
//
// Direct I/O writes whole blocks, so an append rewrites the existing bytes of the last block. Their values don't
// change, so a torn write can't damage them.
type direct struct {
	segment *segment
	file    vfs.DirectFile // nil if the segment is written through the page cache
	// tail caches the segment's partly written last disk block, which the next append must write again.
	tail []byte
	end  int64
}

const (
	// The first write to a preallocated disk block is slow, because it updates file system metadata. To pay that cost
	// less often, an append of up to smallBlocks also zeroes room for aheadAppends more of its size. For larger appends,
	// writing every block twice would cost more than it saves.
	smallBlocks  = 32
	aheadAppends = 24
	// The upper limit keeps an append with its zeros within 1 MiB.
	minAheadBlocks, maxAheadBlocks = 48, 220
)

// zerosAfter returns how many bytes to zero behind an append that reaches new blocks. A small append among large ones gets no
// zeros, because the next append would overwrite them all.
func zerosAfter(appended, usual, block int64) int64 {
	if max(appended, usual) > smallBlocks*block {
		return 0
	}
	return block * min(max(aheadAppends*appended/block, minAheadBlocks), maxAheadBlocks)
}

// writeDirect makes the buffer durable with direct I/O. If it returns false and no error, the caller must write
// through the page cache instead.
func (s *stream) writeDirect(seg *segment) (done bool, err error) {
	d := &s.direct
	if d.segment != seg {
		d.open(s.files, seg)
		s.spares.reusing.Store(d.file != nil)
	}
	if d.file == nil {
		return false, nil
	}
	block, end := d.file.BlockBytes(), s.end+int64(len(s.buf))
	from, to := s.end-s.end%block, (end+block-1)/block*block
	if to > seg.size || !d.loadTail(from, s.end) {
		return false, nil
	}
	blocks := s.wholeBlocks(d.tail, int(to-from))
	if to > seg.filled {
		to = min(to+zerosAfter(end-s.end, s.usualAppend, block), seg.size-seg.size%block)
	}
	err = d.file.WriteBlocks(from, to-from, blocks)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, vfs.ErrNoSpace) {
		d.close()
		s.spares.reusing.Store(false)
		return false, nil
	}
	if err != nil {
		return false, storageError("write and sync "+seg.name, err)
	}
	seg.filled, seg.stale = max(seg.filled, to), seg.stale && to < seg.size
	if last := end - end%block; last > s.end {
		d.tail = append(d.tail[:0], s.buf[last-s.end:]...)
	} else {
		d.tail = append(d.tail, s.buf...)
	}
	d.end = end
	return true, nil
}

// open closes the previous segment, and opens seg for direct I/O. If that fails, for instance for lack of a file
// descriptor, writes to seg fall back to the page cache.
func (d *direct) open(files vfs.FS, seg *segment) {
	d.close()
	*d = direct{segment: seg}
	if files, ok := files.(vfs.DirectFS); ok {
		d.file, _ = files.OpenDirect(seg.name)
		seg.uncached.Store(d.file != nil)
	}
}

// loadTail reads the segment's partly filled last block into d.tail, unless it is already cached. Direct I/O writes
// whole blocks, so the next append must write these bytes again. It returns false if the read fails.
func (d *direct) loadTail(from, end int64) bool {
	if d.end != end {
		tail := make([]byte, end-from, d.file.BlockBytes())
		if d.segment.readAt(tail, from) != nil {
			return false
		}
		d.tail, d.end = tail, end
	}
	return true
}

func (d *direct) close() {
	if d.file != nil {
		_ = d.file.Close() // all direct writes are already durable
		d.file = nil
	}
}
