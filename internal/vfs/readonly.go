package vfs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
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

// Lock returns a dummy lock where no process can write: on a disk that is mounted read-only, and in a directory that
// does not exist.
func (r readOnly) Lock(name, holder string) (Lock, error) {
	l, err := r.FS.Lock(name, holder)
	if errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrNotExist) {
		return discardingFile{}, nil
	}
	return l, err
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
