package member

import "slices"

// Shrink frees the buffers that a busy member keeps for speed. The host calls it between iterations of the event loop,
// when the member has been idle for a while. Pending requests are not affected.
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
