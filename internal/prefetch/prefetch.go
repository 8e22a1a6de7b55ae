// Package prefetch asks the processor to load memory into its cache before the memory is used.
//
// With thousands of groups, one goroutine runs the event loops of many members in rotation. By the time it returns to a
// member, that member's data has left the cache, and following some twenty pointers would stall on each. So every
// member keeps a list of its data's addresses. The goroutine prefetches the next member's list while it processes the
// current member. A pipeline has the same problem with its thousands of commands in flight.
//
// Prefetching is only a hint, so an incomplete or outdated list costs nothing but time. The package does nothing on
// processors other than amd64.
package prefetch

import "unsafe"

const (
	lineBytes = 64 // the size of a cache line
	maxLines  = lineBytes - 1
	// sliceBytes is how much of a slice is prefetched. If the program reads further, the processor's own prefetcher
	// takes over.
	sliceBytes = 3 * lineBytes
)

// List is a bounded list of memory ranges. Ranges that don't fit are ignored. It contains no pointers, so it keeps
// nothing alive. The zero value is empty.
type List struct {
	count int
	spans [24]span
}

// span is a range of cache lines. It is the address of the first line, with the number of lines in the otherwise
// unused low bits.
type span uintptr

// Reset empties the list.
func (l *List) Reset() { l.count = 0 }

// Load starts to prefetch all ranges, and does not wait for them.
func (l *List) Load() { load(l.spans[:l.count]) }

// Add adds the memory that p points to, unless p is nil.
func Add[T any](l *List, p *T) {
	if p != nil {
		l.add(uintptr(unsafe.Pointer(p)), unsafe.Sizeof(*p))
	}
}

// AddSlice adds the first few cache lines of a slice, including spare capacity that an append will use.
func AddSlice[T any](l *List, s []T) {
	first := unsafe.SliceData(s)
	l.add(uintptr(unsafe.Pointer(first)), min(uintptr(cap(s))*unsafe.Sizeof(*first), sliceBytes))
}

// Value starts to prefetch the memory that p points to, up to about 4 KB.
func Value[T any](p *T) {
	if p != nil {
		var spans [1]span
		load(spans[:fill(spans[:], uintptr(unsafe.Pointer(p)), unsafe.Sizeof(*p))])
	}
}

// Near is like [Value] for a small value that a loop needs a few iterations later.
func Near[T any](p *T) {
	if p != nil {
		loadNear(uintptr(unsafe.Pointer(p)), unsafe.Sizeof(*p))
	}
}

// NearBytes is like [Near] for the first few cache lines of a buffer, including its spare capacity.
func NearBytes(b []byte) {
	if cap(b) > 0 {
		loadNear(uintptr(unsafe.Pointer(unsafe.SliceData(b))), min(uintptr(cap(b)), sliceBytes))
	}
}

func (l *List) add(from, bytes uintptr) { l.count += fill(l.spans[l.count:], from, bytes) }

// fill stores as much of a memory range in spans as fits, and returns how many spans it used.
func fill(spans []span, from, bytes uintptr) (n int) {
	if bytes == 0 {
		return 0
	}
	line := from - from%lineBytes
	for left := (from - line + bytes + lineBytes - 1) / lineBytes; left > 0 && n < len(spans); n++ {
		lines := min(left, maxLines)
		spans[n] = span(line + lines)
		line, left = line+lines*lineBytes, left-lines
	}
	return n
}
