package vfs

import (
	"errors"
	"io/fs"
	"path"
	"sync"
)

// Lazy returns an FS that creates dir only together with its first subdirectory. Until then, dir appears empty. The FS
// is meant for one of many stores below a directory that this process has already locked, so its Lock does nothing. An
// unused store therefore creates no files.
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

// syncParents makes the names of l.dir and its parent durable. MkdirAll does not sync directories that already exist,
// and another store or a killed process may have just created them.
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
