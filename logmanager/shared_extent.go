package logmanager

import (
	"encoding/binary"
	"sort"
)

// extent is an element of a group's in-memory log index. It gives the disk position of consecutive entries in one
// segment. They end where the next extent begins; on disk, truncated entries may follow them.
//
// If the index is dense, the extent points directly at adjacent entries in one batch. If it is sparse (see
// dialect.spanBytes), the extent points at a batch header, and the reader scans forward from there, skipping the
// batches of other groups.
//
// With many groups there is nearly one extent per entry. To save memory, the fields store only the low bits of their
// values, which is enough for a log of 256 TiB.
type extent struct {
	first low48 // the index of the extent's first entry
	at    low48 // the extent's offset in the whole stream; see segment.start
	// before is the running total of the group's entry bytes (groupLog.added) at the start of this extent. The
	// difference to the next extent's total is this extent's size.
	before uint32
}

// offset returns the position in seg's file at which the entries of x begin. If they are in another segment, the result
// is at least seg.size.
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
