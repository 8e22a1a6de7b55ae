package vfs

import (
	"errors"
	"io/fs"
	"path"
	"sync"
)

// Lazy returns a file system for one of many stores below a directory that this process has locked.
// The store's own directory, dir, seems to be empty until the first directory is made in it, and is
// only created then. Locks do nothing. So a store that is not in use costs no file.
func Lazy(files FS, dir string) FS { return &lazy{FS: files, dir: dir} }

type lazy struct {
	FS
	dir string

	mu      sync.Mutex
	durable bool // dir is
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

// syncParents makes the names of dir and its parent durable. MkdirAll does not sync what exists,
// and another store, or a process that was killed, may have made it a moment ago.
func (l *lazy) syncParents() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.durable {
		return nil
	}
	parent := path.Dir(l.dir)
	err := errors.Join(l.FS.SyncDir(parent), l.FS.SyncDir(path.Dir(parent)))
	l.durable = err == nil
	return err
}

func (l *lazy) List(dir string) ([]string, error) {
	names, err := l.FS.List(dir)
	return names, l.excuse(dir, err)
}

func (l *lazy) SyncDir(dir string) error { return l.excuse(dir, l.FS.SyncDir(dir)) }

// excuse returns err, unless it says that the store's directory is not made yet.
func (l *lazy) excuse(dir string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if dir == l.dir && !l.durable && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (*lazy) Lock(string, string) (Lock, error) { return unwritten{}, nil }
