package logmanager

import (
	"errors"

	"github.com/jraft-go/jraft/internal/vfs"
)

// direct appends to the last segment past the page cache, with one system call; see decision 22.
//
// It writes whole blocks, so it writes acknowledged bytes again, unchanged. Whichever sectors of an
// interrupted write reach the disk, those bytes stay what they were.
type direct struct {
	segment *segment
	file    vfs.DirectFile // of the segment; nil: that is written through the page cache
	tail    []byte         // the bytes of the last block, up to end
	end     int64
}

const (
	// maxDirectBytes bounds the aligned copy of an append. A larger one goes through the page cache.
	maxDirectBytes = 1 << 20

	// The first write to a block costs a write of the file system's metadata, too. So an append of up
	// to smallBlocks that reaches such a block takes aheadBlocks of zeros along, and pays for those
	// that follow. For larger appends, the zeros would cost more than they save.
	smallBlocks = 4
	aheadBlocks = 48
)

// writeDirect makes the buffer durable. If it returns false, the caller has to.
func (s *stream) writeDirect(seg *segment) (done bool, err error) {
	d := &s.direct
	if d.segment != seg {
		d.open(s.files, seg)
		s.spares.reusing.Store(d.file != nil)
	}
	if d.file == nil || len(s.buf) > maxDirectBytes {
		return false, nil
	}
	block, end := d.file.BlockBytes(), s.end+int64(len(s.buf))
	from, to := s.end-s.end%block, (end+block-1)/block*block
	if to > seg.size || !d.loadTail(from, s.end) {
		return false, nil
	}
	if to > seg.filled && end-s.end <= smallBlocks*block {
		to = min(to+aheadBlocks*block, seg.size-seg.size%block)
	}
	err = d.file.WriteBlocks(from, to-from, d.tail, s.buf)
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

// open turns to another segment. If that fails, for instance for lack of a file descriptor, the
// segment is written the ordinary way.
func (d *direct) open(files vfs.FS, seg *segment) {
	d.close()
	*d = direct{segment: seg}
	if files, ok := files.(vfs.DirectFS); ok {
		d.file, _ = files.OpenDirect(seg.name)
		seg.uncached.Store(d.file != nil)
	}
}

// loadTail reads the beginning of the last block, unless the last append has left it in memory.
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
		_ = d.file.Close() // all that it has written is durable
		d.file = nil
	}
}
