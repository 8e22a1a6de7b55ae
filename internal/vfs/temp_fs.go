package vfs

import (
	"errors"
	"os"
	"path"
	"strings"
	"sync"
)

// TempFS is a file system that ends with its process. Its names are in memory, and the content of each file is a [TempFile].
// Nothing is durable, and there are no hard links. Names must be separated by slashes.
type TempFS struct {
	// FS has the directories, and an empty file for each name in contents.
	FS
	// dir is the directory of the operating system that provides the space.
	dir string

	mu       sync.Mutex
	contents map[string]*os.File
}

// NewTempFS returns an empty file system that takes its space from dir. It fails if it can't create files there.
func NewTempFS(dir string) (*TempFS, error) {
	probe, err := tempFileIn(dir)
	if err != nil {
		return nil, wrapShortage(err)
	}
	return &TempFS{FS: NewMem(nil), dir: dir, contents: map[string]*os.File{}}, probe.Close()
}

// Create implements FS.
func (t *TempFS) Create(name string) (File, error) {
	content, err := tempFileIn(t.dir)
	if err != nil {
		return nil, wrapShortage(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	empty, err := t.FS.Create(name)
	if err == nil {
		err = empty.Close()
	}
	if err != nil {
		return nil, errors.Join(err, content.Close())
	}
	t.contents[path.Clean(name)] = content
	return tempHandle{osFile{content}}, nil
}

// Open implements FS.
func (t *TempFS) Open(name string) (File, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	content, ok := t.contents[path.Clean(name)]
	if !ok {
		return nil, pathError("open", name, os.ErrNotExist)
	}
	return tempHandle{osFile{content}}, nil
}

// OpenRead implements FS.
func (t *TempFS) OpenRead(name string) (File, error) { return t.Open(name) }

// Link implements FS. It always fails.
func (t *TempFS) Link(from, _ string) error { return pathError("link", from, errors.ErrUnsupported) }

// Rename implements FS.
func (t *TempFS) Rename(from, to string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	from, to = path.Clean(from), path.Clean(to)
	if err := t.FS.Rename(from, to); err != nil || from == to {
		return err
	}
	t.discard(to)
	for name, content := range t.contents {
		if name == from || strings.HasPrefix(name, from+"/") {
			delete(t.contents, name)
			t.contents[to+name[len(from):]] = content
		}
	}
	return nil
}

// Remove implements FS.
func (t *TempFS) Remove(name string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.FS.Remove(name)
	if err == nil {
		t.discard(path.Clean(name))
	}
	return err
}

// Free implements FS.
func (t *TempFS) Free(string) (int64, error) { return OS().Free(t.dir) }

// Close frees the space of all files.
func (t *TempFS) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.contents {
		t.discard(name)
	}
}

// discard frees the space of a file. It does nothing for another name. The caller must hold t.mu.
func (t *TempFS) discard(name string) {
	if content, ok := t.contents[name]; ok {
		_ = content.Close() // the content is no longer needed
		delete(t.contents, name)
	}
}

// tempHandle is an open file of a [TempFS]. All handles of a file share one descriptor, which stays open until the file is removed.
type tempHandle struct{ File }

func (tempHandle) Close() error    { return nil }
func (tempHandle) Sync() error     { return nil }
func (tempHandle) SyncData() error { return nil }
