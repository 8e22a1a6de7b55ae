package member

import "slices"

// TrimCache drops the entries from memory that nobody needs any longer, and asks the host whether
// it can afford the bytes of the others. If not, the member keeps only what it can't read again,
// and gives the applier little at a time. A host that shares memory calls it at the end of a turn.
func (m *Member[C]) TrimCache(affords func(bytes int) bool) {
	if affords(m.core.EvictUnneeded()) {
		m.core.SetMaxApplyBytes(m.maxApplyBytes)
		return
	}
	m.core.EvictCommitted()
	m.core.SetMaxApplyBytes(m.minApplyBytes)
}

// Shrink frees what a busy member keeps for speed. The host calls it between two turns, when the
// member has been quiet for a while. Callers that wait are not affected.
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

// trim moves a list to an array of its own size. An empty one becomes nil.
func trim[S ~[]T, T any](list *S) { *list = slices.Concat(*list) }
