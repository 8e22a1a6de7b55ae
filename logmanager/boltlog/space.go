package boltlog

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// bbolt copies every page that it changes. So a vote needs space, and so does the deletion that
// would free some. For these the store keeps a reserve: zeros after the last page, which others who
// fill the disk can't take. The file never shrinks; its free pages count as room.
const (
	// reserveStep is the smallest reserve, and how much is added at once.
	reserveStep = 256 << 10
	// copiedEntries is how many old entries a transaction may copy: bbolt splits no leaf of four, and
	// a write changes the first leaf and the last.
	copiedEntries = 8
	// maxCopiedBytes bounds the part of the reserve that is for them.
	maxCopiedBytes = 64 << 20
	// leftFree is the disk space that the reserve never takes: compaction needs a snapshot first.
	leftFree = 1 << 20
	// lowRoom is the room below which compacted entries are deleted all at once.
	lowRoom = 16 << 20
)

// Room implements [logmanager.BoundedStore]. It is half of the space that the file can use, because
// keys and partly filled pages can take as much as the entries.
func (s *Store) Room() int64 {
	free := s.diskFree()
	if free == math.MaxInt64 {
		return free
	}
	inFile := int64(s.db.Stats().FreeAlloc) + s.reserved - s.used - s.wantedReserve()
	if inFile > 0 && free/2 < lowRoom && vfs.WhyCopied(s.f) != "" {
		inFile = 0 // to write there takes new space, too
	}
	return max(free/2+inFile/2, 0)
}

// diskFree returns math.MaxInt64 if the file system does not tell.
func (s *Store) diskFree() int64 {
	free, err := s.files.Free(filepath.Dir(s.f.Name()))
	if err != nil {
		return math.MaxInt64
	}
	return free
}

// wantedReserve includes two copies of the list of free pages, which has 8 bytes for each 4 KiB.
func (s *Store) wantedReserve() int64 {
	return reserveStep + min(copiedEntries*s.largest.Load(), maxCopiedBytes) + s.used/256
}

// noteFrame raises s.largest. It may be called concurrently.
func (s *Store) noteFrame(bytes int) {
	for was := s.largest.Load(); was < int64(bytes); was = s.largest.Load() {
		s.largest.CompareAndSwap(was, int64(bytes))
	}
}

// refill restores the reserve after a transaction, as far as the disk allows.
func (s *Store) refill() error {
	err := s.view("size", func(tx *bbolt.Tx) error {
		s.used = tx.Size()
		return nil
	})
	s.reserved = max(s.reserved, s.used)
	for err == nil && s.reserved-s.used < s.wantedReserve() && s.diskFree() >= leftFree+reserveStep {
		_, err = s.f.WriteAt(make([]byte, reserveStep), s.reserved)
		if vfs.IsFull(err) {
			return nil
		}
		s.reserved += reserveStep
		err = failure("reserve space", err)
	}
	return err
}

// deletions returns how many compacted entries a write may delete. On a full disk no later writes
// would come to delete the rest.
func (s *Store) deletions() int {
	if s.full || s.Room() < lowRoom {
		return math.MaxInt
	}
	return deleteAtOnce
}

// Compact implements [logmanager.BoundedStore]. If it fails for good, so does the next Write.
func (s *Store) Compact(group raft.GroupID, to raft.Index) {
	due := false
	err := s.view("compact", func(tx *bbolt.Tx) error {
		r, err := readRecord(tx, group)
		due = err == nil && r.first <= to && to <= r.last.Index
		return err
	})
	if err == nil && due {
		_ = s.commit([]logmanager.Write{{Group: group, Compact: to}}) // see s.failed
	}
}

// compactWithin carries out the compactions of a batch that found no space. It stops at a write
// that removes entries: from there on an index may mean another entry than the one in the file.
func (s *Store) compactWithin(batch []logmanager.Write) {
	for _, w := range batch {
		if w.Reset != (raft.LogID{}) || w.Truncate != 0 {
			return
		}
		s.Compact(w.Group, w.Compact)
	}
}

// repeatable reports whether a transaction failed because a page found no space. bbolt has rolled
// it back then. A sync that fails for the same reason is final.
func repeatable(err error) bool {
	var op *fs.PathError
	return errors.As(err, &op) && op.Op == "write" && vfs.IsFull(err)
}
