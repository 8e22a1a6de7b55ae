package vfs

import (
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Disk is a test's model of the disk below a directory; see [Attach].
type Disk interface {
	// Free returns the free space. No directory can be created while it is 0.
	Free() int64
	// Wrap is called for each file that is created or opened for writing, and returns the file to use instead.
	Wrap(name string, f File) File
}

var (
	// disks maps a directory to its [Disk].
	disks sync.Map
	// hasDisks spares a program the search of disks, which only tests fill.
	hasDisks atomic.Bool
)

// Attach puts dir and all directories below it on d, until detach is called. [Mount] reaches only the stores of a Host,
// whereas d sees the files that any package writes through [OS], such as those of the autopilot.
func Attach(dir string, d Disk) (detach func()) {
	dir = filepath.Clean(dir)
	disks.Store(dir, d)
	hasDisks.Store(true)
	return func() { disks.Delete(dir) }
}

// diskOf returns the disk that a test has attached to name or to a directory above it, or nil.
func diskOf(name string) Disk {
	if !hasDisks.Load() {
		return nil
	}
	for name = filepath.Clean(name); name != filepath.Dir(name); name = filepath.Dir(name) {
		if d, ok := disks.Load(name); ok {
			return d.(Disk)
		}
	}
	return nil
}
