package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
)

// Lazy returns an FS that postpones creating dir until a subdirectory is created in it. Until then, dir appears empty.
// A store that is never used thus leaves nothing on disk.
//
// Lock does nothing on the returned FS, so the process must already have locked a directory above dir.
func Lazy(files FS, dir string) FS { return &lazy{FS: files, dir: dir} }

type lazy struct {
	FS
	dir string

	mu sync.Mutex
	// durable is true once dir has been created, and its parent directories have been synced.
	durable bool
}

func (l *lazy) MkdirAll(dir string) error {
	if dir == l.dir {
		return nil
	}
	if err := l.FS.MkdirAll(dir); err != nil {
		return err
	}
	return l.syncParents()
}

// syncParents syncs the two directories above l.dir, so that l.dir survives a power loss. MkdirAll is not enough,
// because it syncs only the directories that it creates. Another store, or a process that was killed, may have created
// them without syncing yet.
func (l *lazy) syncParents() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.durable {
		return nil
	}
	parent := filepath.Dir(l.dir)
	err := errors.Join(l.FS.SyncDir(parent), l.FS.SyncDir(filepath.Dir(parent)))
	l.durable = err == nil
	return err
}

func (l *lazy) List(dir string) ([]string, error) {
	names, err := l.FS.List(dir)
	return names, l.ignoreMissingDir(dir, err)
}

func (l *lazy) SyncDir(dir string) error { return l.ignoreMissingDir(dir, l.FS.SyncDir(dir)) }

// ignoreMissingDir returns err, or nil if err only reports that l.dir has not been created yet.
func (l *lazy) ignoreMissingDir(dir string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if dir == l.dir && !l.durable && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (*lazy) Lock(string, string) (Lock, error) { return discardingFile{}, nil }
