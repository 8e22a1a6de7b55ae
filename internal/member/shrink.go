package member

import "slices"

// TrimCache evicts the cached entries that are no longer needed, and calls affords with the size of the rest. If
// affords returns false, the member also evicts the entries that it can read from disk again, and switches to small
// apply batches. A host with a shared memory budget calls TrimCache at the end of a turn.
func (m *Member[C]) TrimCache(affords func(bytes int) bool) {
	if affords(m.core.EvictUnneeded()) {
		m.core.SetMaxApplyBytes(m.maxApplyBytes)
		return
	}
	m.core.EvictCommitted()
	m.core.SetMaxApplyBytes(m.minApplyBytes)
}

// Shrink frees the buffers that a busy member keeps for speed. The host calls it between turns, when the member has
// been idle for a while. Waiting callers are not affected.
func (m *Member[C]) Shrink() {
	m.core.Shrink()
	m.applying.Shrink()
	trim(&m.commands.unplaced.list)
	trim(&m.commands.placed.list)
	trim(&m.reads.groups)
	m.reads.spare = nil
	m.Applied.mu.Lock()
	defer m.Applied.mu.Unlock()
	trim(&m.Applied.waiting)
}

// trim reallocates a slice without spare capacity. An empty slice becomes nil.
func trim[S ~[]T, T any](list *S) { *list = slices.Concat(*list) }
