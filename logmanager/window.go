package logmanager

import (
	"encoding/binary"
	"fmt"
)

// window is a read buffer over part of a segment.
type window struct {
	minRead int // the minimum number of bytes to read from disk at once
	segment *segment
	data    []byte
	from    int64 // where data begins in the segment
}

// setSegment makes later reads use segment s, and discards data that was buffered from another segment.
func (w *window) setSegment(s *segment) {
	if w.segment != s {
		w.segment, w.data = s, w.data[:0]
	}
}

// read returns n bytes of the segment, valid until the next call.
func (w *window) read(at int64, n int) ([]byte, error) {
	if i := at - w.from; len(w.data) > 0 && i >= 0 && i+int64(n) <= int64(len(w.data)) {
		return w.data[i : i+int64(n)], nil
	}
	left := w.segment.size - at
	if int64(n) > left {
		return nil, corrupt(w.segment.name, at, fmt.Sprintf("a read of %d bytes goes beyond the end of the segment, which has %d bytes left", n, left))
	}
	want := int(min(left, int64(max(n, w.minRead))))
	if cap(w.data) < want {
		w.data = make([]byte, want)
	}
	w.data, w.from = w.data[:want], at
	err := w.segment.readAt(w.data, at)
	// Retry without the read-ahead, because the bad sector may lie beyond the n requested bytes.
	if err != nil && want > n {
		w.data = w.data[:n]
		err = w.segment.readAt(w.data, at)
	}
	if err != nil {
		w.data = w.data[:0]
		return nil, err
	}
	return w.data[:n], nil
}

// head decodes the batch header at offset at into h. It returns false if no valid header of this segment is there.
func (w *window) head(h *batch, at int64) (bool, error) {
	if w.segment.size-at < batchHead {
		return false, nil
	}
	b, err := w.read(at, batchHead)
	return err == nil && h.decode(b, w.segment), err
}

// nextHead returns the offset of the first valid batch header at or after offset at. It returns end or more if no
// header begins before end.
func (w *window) nextHead(h *batch, at, end int64) (int64, error) {
	for at < end && w.segment.size-at >= batchHead {
		if valid, err := w.head(h, at); valid || err != nil {
			return at, err
		}
		at += alignment
		for b := w.data[at-w.from:]; len(b) >= alignment && binary.LittleEndian.Uint32(b) != batchMagic; {
			b, at = b[alignment:], at+alignment
		}
	}
	return end, nil
}

// lastNonZero returns the offset just after the segment's last nonzero byte. If only zeros follow offset at, it
// returns at.
func (w *window) lastNonZero(at int64) (end int64, err error) {
	end = at
	for at < w.segment.size {
		n := int(min(w.segment.size-at, int64(w.minRead)))
		b, err := w.read(at, n)
		if err != nil {
			return 0, err
		}
		if used := withoutZeros(b); used > 0 {
			end = at + int64(used)
		}
		at += int64(n)
	}
	return end, nil
}
