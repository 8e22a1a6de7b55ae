package boltlog

//lint:file-ignore SA1019 Importers that pin bbolt 1.3, which has no bbolt/errors, could not tidy.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// file wraps an open bbolt file, and survives the panics that corruption can cause in bbolt.
type file struct {
	// path is the name by which the file was opened.
	path string
	// reading is held for reading during a read transaction, and for writing while db and f are replaced. Only the
	// goroutine that writes replaces them, so it uses them without the lock.
	reading  sync.RWMutex
	db       *bbolt.DB
	f        *os.File
	pageSize int
	panicked atomic.Bool // bbolt has panicked, and may never release its own locks
	released bool        // close has released the file after a panic
}

// open opens the file and locks it.
func (s *file) open(path string, readOnly bool) error {
	s.path = path
	return s.openWith(readOnly, func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		if s.f, err = os.OpenFile(name, flag, mode); err == nil && !readOnly {
			vfs.OverwriteInPlace(s.f)
		}
		return s.f, err
	})
}

// reopen makes bbolt read the file anew, through next, which is a [duplicate] of s.f. It fails unless the given
// transaction is still the last one. The caller holds s.reading.
func (s *file) reopen(next *os.File, transaction uint64) error {
	closeForReopen(s.db, s.f)
	s.f = next
	err := s.openWith(false, func(string, int, os.FileMode) (*os.File, error) { return next, nil })
	if err != nil {
		return err
	}
	return s.guard(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			if uint64(tx.ID()) != transaction {
				return errors.New("another process has written to it")
			}
			return nil
		})
	})
}

// openWith lets bbolt lock and map the file that openFile returns. After an error, s.db is unchanged.
func (s *file) openWith(readOnly bool, openFile func(string, int, os.FileMode) (*os.File, error)) error {
	err := s.guard(func() error {
		// Shrinking relies on this type of list, which allocates the lowest free pages first.
		db, err := bbolt.Open(s.path, 0o600, &bbolt.Options{
			Timeout: time.Second, ReadOnly: readOnly, OpenFile: openFile, FreelistType: bbolt.FreelistArrayType,
		})
		if err == nil {
			s.db, s.pageSize = db, db.Info().PageSize
		}
		return err
	})
	if s.panicked.Load() && s.f != nil {
		s.released = true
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

// freePages returns the number of free pages, including those that a read transaction may still use.
func (s *file) freePages() int {
	stats := s.db.Stats()
	return stats.FreePageN + stats.PendingPageN
}

// freeBytes returns the size of the free pages. bbolt's own FreeAlloc is zero from a reopening until the next write.
func (s *file) freeBytes() int64 { return int64(s.freePages()) * int64(s.pageSize) }

// read runs a read-only transaction.
func (s *file) read(do func(*bbolt.Tx) error) error {
	s.reading.RLock()
	defer s.reading.RUnlock()
	return s.guard(func() error { return s.db.View(do) })
}

// update runs a transaction that writes.
func (s *file) update(do func(*bbolt.Tx) error) error {
	return s.guard(func() error { return s.db.Update(do) })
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
