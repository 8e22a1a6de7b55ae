package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// ReadOnly returns the operating system's file system, for inspecting a store without modifying it. Changes appear to
// succeed, but are discarded. Locks are real, so that a store is not read while another process writes it.
func ReadOnly() FS { return readOnly{OS()} }

type readOnly struct{ FS }

func (readOnly) MkdirAll(string) error { return nil }

// List treats a missing directory as empty, because MkdirAll only pretends to create directories.
func (r readOnly) List(dir string) ([]string, error) {
	names, err := r.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

func (readOnly) Create(string) (File, error) { return discardingFile{}, nil }

func (r readOnly) Open(name string) (File, error) {
	f, err := r.OpenRead(name)
	if err != nil {
		return nil, err
	}
	return discardingFile{f}, nil
}

func (readOnly) Link(string, string) error   { return nil }
func (readOnly) Rename(string, string) error { return nil }
func (readOnly) Remove(string) error         { return nil }
func (readOnly) SyncDir(string) error        { return nil }
func (readOnly) OpenDir(string) (Dir, error) { return discardingFile{}, nil }

// Lock takes a lock that excludes writers, but no other readers. It neither creates nor writes the lock file. If that
// file is missing, no process has the lock.
func (readOnly) Lock(name, _ string) (Lock, error) {
	f, err := lockFileForReading(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return discardingFile{}, nil
	case errors.Is(err, ErrLocked):
		err = lockedBy(name)
	case err == nil:
		return osLock{f}, nil
	}
	return nil, pathError("lock", name, wrapShortage(err))
}

// lockedBy returns [ErrLocked] with the holder of the lock, as far as that can be found out.
func lockedBy(name string) error {
	// If a shared lock can be taken, only readers hold the lock. Don't report the holder named in the lock file,
	// because that is a writer from the past.
	if f, err := lockFileForReading(name); err == nil {
		_ = unlockFile(f)
		return fmt.Errorf("%w by a program that reads the directory", ErrLocked)
	}
	text, _ := os.ReadFile(name)
	holder, _, _ := strings.Cut(string(text), "\n")
	return fmt.Errorf("%w by %s", ErrLocked, cmp.Or(holder, "another process"))
}

// discardingFile is a file that discards all writes. If file is nil, it reads as an empty file.
type discardingFile struct{ file File }

func (u discardingFile) ReadAt(p []byte, at int64) (int, error) {
	if u.file == nil {
		return 0, io.EOF
	}
	return u.file.ReadAt(p, at)
}

func (u discardingFile) Size() (int64, error) {
	if u.file == nil {
		return 0, nil
	}
	return u.file.Size()
}

func (u discardingFile) Close() error {
	if u.file == nil {
		return nil
	}
	return u.file.Close()
}

func (discardingFile) Check() error                           { return nil }
func (discardingFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (discardingFile) Truncate(int64) error                   { return nil }
func (discardingFile) Allocate(int64) error                   { return nil }
func (discardingFile) Sync() error                            { return nil }
func (discardingFile) SyncData() error                        { return nil }
func (discardingFile) WriteBack(int64, int64) error           { return nil }
