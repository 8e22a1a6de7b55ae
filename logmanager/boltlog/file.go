package boltlog

//lint:file-ignore SA1019 Importers that pin bbolt 1.3, which has no bbolt/errors, could not tidy.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// file wraps an open bbolt file, and survives the panics that corruption can cause in bbolt.
type file struct {
	db       *bbolt.DB
	f        *os.File
	panicked atomic.Bool // bbolt has panicked, and may never release its own locks
	released bool        // close has released the file after a panic
}

// open opens the file and locks it.
func (s *file) open(path string, readOnly bool) error {
	err := s.guard(func() (err error) {
		s.db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, ReadOnly: readOnly,
			OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
				if s.f, err = os.OpenFile(name, flag, mode); err == nil && !readOnly {
					vfs.OverwriteInPlace(s.f)
				}
				return s.f, err
			}})
		return err
	})
	if s.panicked.Load() && s.f != nil {
		return errors.Join(err, release(s.f))
	}
	switch {
	case errors.Is(err, bbolt.ErrTimeout):
		return fmt.Errorf("another process is using it: %w", err)
	case errors.Is(err, bbolt.ErrInvalid), errors.Is(err, bbolt.ErrChecksum),
		errors.Is(err, bbolt.ErrVersionMismatch):
		return fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	}
	return err
}

// guard turns a panic, or an access to unmapped memory, into an error. Both can happen because
// bbolt trusts the content of the file.
func (s *file) guard(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			s.panicked.Store(true)
			err = damage("bbolt failed: %v", r)
		}
	}()
	return do()
}

// close releases the file and its lock. After a panic, bbolt can't be closed, so close releases the file directly, and
// bbolt's memory map stays until the process ends.
func (s *file) close() error {
	var err error
	if !s.panicked.Load() {
		err = s.guard(s.db.Close)
	}
	if s.panicked.Load() && !s.released {
		s.released = true
		err = errors.Join(err, release(s.f))
	}
	return err
}

// check locks the file at path, checks its structure, and returns the number of its last transaction, or 0 if the
// file is missing or empty.
func check(path string) (transaction uint64, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var locked file
	openErr := locked.open(path, true)
	if errors.Is(openErr, bbolt.ErrTimeout) {
		return 0, openErr
	}
	if openErr == nil {
		defer func() { err = errors.Join(err, locked.close()) }()
	}
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return 0, err
	}
	if transaction, err = checkFile(f, info.Size()); err == nil {
		err = openErr
	}
	return transaction, err
}
