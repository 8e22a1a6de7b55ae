package logmanager

import (
	"encoding/binary"
	"sort"
)

// extent locates a group's entries from index first up to the first index of the next extent. These entries are all
// in one segment, and truncated entries may follow them.
//
// In a dense index, an extent is a contiguous sequence of frames in one batch, so a reader skips the data of other
// groups. In a sparse index, it begins at a batch header, and the reader scans from header to header. See
// dialect.spanBytes.
//
// With many groups there is nearly one extent per entry, so an extent stores only the low bits of its numbers. They
// are enough for a log of 256 TiB.
type extent struct {
	first  low48  // the index of the extent's first entry
	at     low48  // the extent's offset in the whole stream; see segment.start
	before uint32 // the value of groupLog.added before this extent was added
}

// offset returns where the extent begins in seg. If the extent is in another segment, the result is at least
// seg.size.
func (x *extent) offset(seg *segment) int64 { return int64(distance(seg.start, x.at.value())) }

func (x *extent) isIn(seg *segment) bool { return x.offset(seg) < seg.size }

// in returns the position in segments of the segment that contains the extent.
func (x *extent) in(segments []*segment) int {
	at := segments[0].start + uint64(x.offset(segments[0]))
	return sort.Search(len(segments), func(n int) bool { return segments[n].start > at }) - 1
}

// low48 is the low 48 bits of a number.
type low48 [6]byte

func lowBits(n uint64) (l low48) {
	binary.LittleEndian.PutUint32(l[:], uint32(n))
	binary.LittleEndian.PutUint16(l[4:], uint16(n>>32))
	return l
}

func (l *low48) value() uint64 {
	return uint64(binary.LittleEndian.Uint32(l[:])) | uint64(binary.LittleEndian.Uint16(l[4:]))<<32
}

// distance returns to - from, even if only the low 48 bits of one of them are known.
func distance(from, to uint64) uint64 { return (to - from) & (1<<48 - 1) }
