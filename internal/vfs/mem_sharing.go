package vfs

import (
	"strings"
)

// UseWindowsRules makes the file system enforce the restrictions that Windows places on files opened by package os:
//
//   - An open file can't be renamed, replaced or removed, under any of its names.
//   - A directory can't be renamed or removed while a file or a lock below it is open.
//   - A file that was opened for reading can't be changed or synced.
//
// The first two fail with [ErrFileOpen], the last with fs.ErrPermission. Durability still follows the POSIX rules.
func (m *Mem) UseWindowsRules() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.windows = true
}

// checkClosed returns an error if Windows's rules forbid removing or renaming any of the named files.
func (m *Mem) checkClosed(op Op, names ...string) error {
	for _, name := range names {
		if m.windows && m.inUse(clean(name)) {
			return pathError(op.String(), name, ErrFileOpen)
		}
	}
	return nil
}

// inUse reports whether the named file, or a file or lock below it, is open. It ignores open directories, because on
// Windows OpenDir opens no handle.
func (m *Mem) inUse(name string) bool {
	node, _ := m.find(name)
	for handle := range m.open {
		if f, ok := handle.(*memFile); ok && (f.node == node || within(f.name, name)) {
			return true
		}
	}
	for lock := range m.locks {
		if within(lock, name) {
			return true
		}
	}
	return false
}

func within(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }
