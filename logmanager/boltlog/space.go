package boltlog

import (
	"errors"
	"io/fs"
	"math"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// bbolt copies every page that it changes, so even storing a vote or deleting entries needs free space. To keep such
// writes working on a full disk, the store preallocates space by writing zeros at the end of its file. The file's
// free pages count as available space too.
const (
	// reserveStep is the minimum disk space that the store preallocates at the end of its file, and the unit in which
	// it preallocates more.
	reserveStep = 256 << 10
	// copiedEntries is how many existing log entries bbolt may copy in one transaction: four each in the first and the
	// last leaf of the B-tree, whatever their size.
	copiedEntries = 8
	// maxCopiedBytes limits the disk space that is preallocated for the log entries that bbolt copies during a
	// transaction.
	maxCopiedBytes = 64 << 20
	// leftFree is the disk space that the store leaves free when it preallocates. That space is needed for a snapshot,
	// without which the log can't be compacted.
	leftFree = 1 << 20
	// lowRoom is the free space below which compacted entries are deleted all at once.
	lowRoom = 16 << 20
)

// Room implements [logmanager.BoundedStore]. It reports only half of the available space, because bbolt's overhead for
// keys and partly filled pages can be as large as the entries themselves.
func (s *Store) Room() int64 {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.room()
}

func (s *Store) room() int64 {
	free := s.diskFree()
	if free == math.MaxInt64 {
		return free
	}
	inFile := s.freeBytes() + s.reserved - s.used - s.wantedReserve()
	if inFile > 0 && free/2 < lowRoom && vfs.WhyCopied(s.f) != "" {
		inFile = 0 // on a copy-on-write file system, overwriting free pages needs new space too
	}
	return max(free/2+inFile/2, 0)
}

// diskFree returns the free disk space, or math.MaxInt64 if it is unknown.
func (s *Store) diskFree() int64 {
	free, err := s.files.Free(s.dir)
	if err != nil {
		return math.MaxInt64
	}
	return free
}

// wantedReserve returns how much disk space to preallocate at the end of the file, so that a transaction can succeed on
// a full disk. The term s.used/256 covers two copies of bbolt's freelist, at 8 bytes per 4 KiB page.
func (s *Store) wantedReserve() int64 {
	return reserveStep + min(copiedEntries*s.largest.Load(), maxCopiedBytes) + s.used/256
}

// noteFrame keeps track of the size of the largest encoded entry. It may be called concurrently.
func (s *Store) noteFrame(bytes int) {
	for was := s.largest.Load(); was < int64(bytes); was = s.largest.Load() {
		s.largest.CompareAndSwap(was, int64(bytes))
	}
}

// refill preallocates disk space at the end of the file, to replace the space that the last transaction has used. It
// stops without an error if the disk is nearly full.
func (s *Store) refill() error {
	err := s.view("size", func(tx *bbolt.Tx) error {
		s.used = tx.Size()
		return nil
	})
	s.fillHoles()
	s.reserved = max(s.reserved, s.used)
	for err == nil && s.reserved-s.used < s.wantedReserve() && s.diskFree() >= leftFree+reserveStep {
		_, err = s.f.WriteAt(make([]byte, reserveStep), s.reserved)
		if vfs.IsFull(err) {
			return nil
		}
		if err == nil {
			s.reserved += reserveStep
		}
		err = failure("reserve space", err)
	}
	return err
}

// holes tracks whether the pages of the file have their disk space. A sparse copy, as by rsync -S, lacks the space of
// every block of zeros, both among the pages and in the reserve.
type holes struct {
	// isLoaded is set once Load has found the largest entry, on which the size of the reserve depends.
	isLoaded  bool
	areFilled bool
	// retryAbove is the free space that the disk must exceed before the next attempt to fill the holes.
	retryAbove int64
}

// fillHoles allocates the space of all pages, once. If they don't fit, it tries again when there is more room. It leaves
// out the end of the file, which bbolt extends far ahead without allocating it.
func (s *Store) fillHoles() {
	if s.holes.areFilled {
		return
	}
	if free := s.diskFree(); free > s.holes.retryAbove {
		s.holes.areFilled = !vfs.FillHolesOf(s.f, s.used)
		s.holes.retryAbove = min(free, math.MaxInt64-leftFree) + leftFree
	}
}

// allocateUnasked allocates the space that a full disk needs, without waiting for a write. The disk may fill up before
// the member's first write, or have room only between two writes.
func (s *Store) allocateUnasked() {
	isShort := !s.holes.areFilled || s.reserved-s.used < s.wantedReserve()
	if isShort && s.holes.isLoaded && s.failed == nil && !s.db.IsReadOnly() {
		// Ignore the error, because the next write repeats the attempt, and reports it.
		_ = s.refill()
	}
}

// deletions returns how many compacted entries one write may delete. On a nearly full disk it allows all, because later
// writes might fail.
func (s *Store) deletions() int {
	if s.full || s.room() < lowRoom {
		return math.MaxInt
	}
	return deleteAtOnce
}

// Compact implements [logmanager.BoundedStore]. If it fails permanently, the next Write returns the error.
func (s *Store) Compact(group raft.GroupID, to raft.Index) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.compactNow(group, to)
}

func (s *Store) compactNow(group raft.GroupID, to raft.Index) {
	due := false
	err := s.view("compact", func(tx *bbolt.Tx) error {
		r, err := readRecord(tx, group)
		due = err == nil && r.first <= to && to <= r.last.Index
		return err
	})
	if err == nil && due {
		// Ignore the error. If it is permanent, the store remembers it, and the next Write returns it.
		_ = s.commit([]logmanager.Write{{Group: group, Compact: to}})
	}
}

// compactWithin frees disk space by executing only the compactions of a failed batch. It stops at the first log reset
// or truncation, because later compactions may refer to entries that are not stored yet.
func (s *Store) compactWithin(batch []logmanager.Write) {
	for _, w := range batch {
		if w.Reset != (raft.LogID{}) || w.Truncate != 0 {
			return
		}
		s.compactNow(w.Group, w.Compact)
	}
}

// repeatable reports whether a transaction failed because there was no space to write a page. bbolt has rolled such a
// transaction back, so it can be retried. A sync that fails for lack of space can't be retried.
func repeatable(err error) bool {
	var op *fs.PathError
	return errors.As(err, &op) && op.Op == "write" && vfs.IsFull(err)
}
