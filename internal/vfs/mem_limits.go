package vfs

import "math"

// SetSpace sets how many bytes are free now. Removing files frees more, and writing more fails with [ErrNoSpace]. A
// negative value removes the limit.
func (m *Mem) SetSpace(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = -1
	if bytes >= 0 {
		m.capacity = m.used() + bytes
	}
}

// SetCapacity limits the total size of all files. Writing more fails with [ErrNoSpace]. A negative value removes the
// limit.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = bytes
}

// SetOpenFiles limits how many files, directories and locks may be open at a time. Opening more fails with
// [ErrNoFiles]. A negative value removes the limit.
func (m *Mem) SetOpenFiles(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.maxOpen = n
}

// OpenFiles returns how many files, directories and locks are open.
func (m *Mem) OpenFiles() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.open) + len(m.locks)
}

// Free returns what is left of the capacity.
func (m *Mem) Free(string) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.free(), nil
}

func (m *Mem) free() int64 {
	if m.capacity < 0 {
		return math.MaxInt64
	}
	return max(m.capacity-m.used(), 0)
}

// used returns the total size of all files that have a name or are open. There are no sparse files.
func (m *Mem) used() (sum int64) {
	seen := map[*memNode]bool{}
	var add func(n *memNode)
	add = func(n *memNode) {
		if seen[n] {
			return
		}
		seen[n] = true
		if n.names == nil {
			sum += n.now.size
			return
		}
		for _, child := range n.names.now {
			add(child)
		}
	}
	add(m.root)
	for _, n := range m.open {
		add(n)
	}
	return sum
}
