package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Evict removes the durable entries up to i from memory, regardless of the cache size. It is cheap to call often: the
// remaining entries are copied only if that frees at least as much memory as they use.
func (t *Tail) Evict(i raft.Index) {
	for len(t.entries) > 0 && t.FirstInMemory() <= min(i, t.durable, t.firstNew-1) {
		bytes := t.entries[0].FrameBytes()
		t.entries, t.bytes, t.released = t.entries[1:], t.bytes-bytes, t.released+bytes
	}
	if t.released >= t.bytes {
		t.entries, t.released = slices.Concat(t.entries), 0
	}
	if len(t.inflight) == 0 && cap(t.inflight) > maxIdleInflight {
		t.inflight = nil
	}
}

// maxIdleInflight is the capacity above which Evict frees an empty Tail.inflight slice. The slice grows that large only
// when the disk falls behind.
const maxIdleInflight = 16
