package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Evict removes the durable entries up to i from memory, whatever the size of the cache. It may be
// called often: the others are only copied when that frees at least as much as they take.
func (t *Tail) Evict(i raft.Index) {
	for len(t.entries) > 0 && t.FirstInMemory() <= min(i, t.durable, t.firstNew-1) {
		bytes := t.entries[0].FrameBytes()
		t.entries, t.bytes, t.released = t.entries[1:], t.bytes-bytes, t.released+bytes
	}
	if t.released >= t.bytes {
		t.entries, t.released = slices.Concat(t.entries), 0
	}
	if len(t.marks) == 0 && cap(t.marks) > spareMarks {
		t.marks = nil
	}
}

// spareMarks is more than the writes in flight while the disk keeps up.
const spareMarks = 16
