package logmanager

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Evict removes the durable entries up to i from memory, regardless of the cache size. It is cheap to call often: the
// remaining entries are copied only if that frees at least as much memory as they use.
func (m *LogManager) Evict(i raft.Index) {
	for len(m.entries) > 0 && m.FirstInMemory() <= min(i, m.durable, m.firstNew-1) {
		bytes := m.entries[0].FrameBytes()
		m.entries, m.bytes, m.released = m.entries[1:], m.bytes-bytes, m.released+bytes
	}
	if m.released >= m.bytes {
		m.entries, m.released = slices.Concat(m.entries), 0
	}
	if len(m.inflight) == 0 && cap(m.inflight) > maxIdleInflight {
		m.inflight = nil
	}
}

// maxIdleInflight is the capacity above which Evict frees an empty LogManager.inflight slice. The slice grows that large only
// when the disk falls behind.
const maxIdleInflight = 16
