package logmanager

import (
	"encoding/binary"
	"sort"
)

// extent locates a range of one group's consecutive entries in a segment file. The range ends at the first index of the
// group's next extent, even if truncated entries follow on disk.
//
// In a [Shared] store, it points directly at the entries. In a [Segments] store, it points at a batch header from which
// readers scan forward.
//
// There can be nearly one extent per entry, so the fields keep only their low bits to save memory. That suffices for a
// log of 256 TiB.
type extent struct {
	// first is the Raft index of the first entry in this range.
	first low48
	// at is the byte offset of the entries, counted as if all segment files were concatenated.
	at low48
	// before is the total size of the group's entries that precede this range, modulo 2^32. Subtracting it from the
	// next range's value gives the size of this range.
	before uint32
}

// offset returns the offset in seg's file at which this range of entries begins. If the range is in another segment,
// the result is at least seg.size.
func (x *extent) offset(seg *segment) int64 { return int64(distance(seg.start, x.at.value())) }

func (x *extent) isIn(seg *segment) bool { return x.offset(seg) < seg.size }

// in returns n such that segments[n] contains this range of entries.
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

// distance returns (to - from) modulo 2^48, so either argument may have been truncated to 48 bits.
func distance(from, to uint64) uint64 { return (to - from) & (1<<48 - 1) }
