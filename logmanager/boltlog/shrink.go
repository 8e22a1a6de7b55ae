package boltlog

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// bbolt never shrinks its file, and writes the list of all free pages in every transaction. After a burst of commands,
// each write would stay slow for good. So the store shrinks a file that is mostly free, in three stages:
//
//  1. Move: ordinary transactions write all entries again. bbolt allocates the lowest free pages first, so the entries
//     gather at the front of the file.
//  2. Cut: one transaction, which this package writes itself, drops the free pages after the last used page. See cut.go.
//  3. Trim: the file is truncated to its pages and the reserve.
//
// The file is a sound bbolt file between any two system calls. Unlike a copy that is renamed, it needs no free disk
// space, and keeps its lock, its owner, its mode, its links and its mounts.
//
// Each Write and each Check does one short step, so no write waits for a time that grows with the log.
const (
	// minFree is the size of the free pages below which the file is left alone. Their list adds 8 KiB to a transaction.
	minFree = 4 << 20
	// shrinkAfter is for how many steps the file must stay mostly free before it shrinks. The list takes 8 bytes for
	// a page of 4 KiB, so 512 transactions write as much for the list as it would take to grow the file back. A log
	// that soon fills its free pages again keeps them.
	shrinkAfter = 512
	// moveBytes and moveEntries limit the entries that one step moves.
	moveBytes   = 2 << 20
	moveEntries = 10_000
	// trimBytes limits the space that one step returns, because a file system needs time to free blocks.
	trimBytes = 16 << 20
)

// shrinking is the progress of shrinking the file. It is not stored, so a restart begins anew.
type shrinking struct {
	// written reports whether the log has changed since the last move began. Another move would not help otherwise.
	written bool
	// waited counts the steps for which the file has been mostly free.
	waited int
	// moving is true from the start of a move until the cut. unmoved are the entries that the move has yet to write.
	moving  bool
	unmoved []span
	// trimmed is false while the file may be longer than its pages and the reserve.
	trimmed bool
}

// span is a range of a group's entries, including both ends.
type span struct {
	group       raft.GroupID
	first, last raft.Index
}

// shrink does the next step of shrinking the file, if one is due. An error fails the store permanently.
func (s *Store) shrink() error {
	err := s.shrinkStep()
	if repeatable(err) {
		// A copy-on-write file system needs space even to overwrite a free page. Nothing has changed, so try again later.
		*s.shrinking = shrinking{written: true}
		return nil
	}
	s.failed = failure("shrink "+s.path, err)
	return s.failed
}

func (s *Store) shrinkStep() error {
	p := s.shrinking
	free := s.freeBytes()
	switch {
	case !p.trimmed:
		p.trimmed = s.trim()
	case free < minFree || free < s.used-free:
		p.waited, p.moving, p.unmoved = 0, false, nil
	case len(p.unmoved) > 0:
		return s.move()
	case p.moving:
		p.waited, p.moving, p.trimmed = 0, false, false
		return s.cut()
	case p.waited < shrinkAfter:
		p.waited++
	case p.written:
		p.written, p.moving = false, true
		return s.eachRecord(func(group raft.GroupID, r *record) {
			p.unmoved = append(p.unmoved, span{group, r.first, r.last.Index})
		})
	}
	return nil
}

// shrinkUnasked lets the file shrink while no writes arrive. It also deletes the compacted entries that later writes
// would have deleted.
func (s *Store) shrinkUnasked() error {
	// A store that is only read never shrinks.
	if !s.wasWritten || s.failed != nil || s.full {
		return nil
	}
	var deletions []logmanager.Write
	err := s.eachRecord(func(group raft.GroupID, r *record) {
		if r.first <= r.base.Index {
			deletions = []logmanager.Write{{Group: group}}
		}
	})
	if err != nil {
		return failure("check", err)
	}
	if deletions == nil {
		return s.shrink()
	}
	_ = s.commit(deletions) // a permanent error is in s.failed
	return s.failed
}

func (s *Store) eachRecord(visit func(raft.GroupID, *record)) error {
	return s.read(func(tx *bbolt.Tx) error {
		return tx.Bucket(groupsBucket).ForEach(func(group, b []byte) error {
			r, err := decodeRecord(raft.GroupID(group), b)
			if err == nil {
				visit(raft.GroupID(group), r)
			}
			return err
		})
	})
}

// move writes the next few entries again, unchanged, and their group's record. Entries that were appended since the move
// began are at the front of the file already.
func (s *Store) move() error {
	next := &s.shrinking.unmoved[0]
	err := s.update(func(tx *bbolt.Tx) error {
		r, err := readRecord(tx, next.group)
		if err != nil {
			return err
		}
		b := tx.Bucket(logBucket(next.group))
		if b == nil {
			return damage("group %s has no bucket of entries", next.group)
		}
		b.FillPercent = fillPercent
		next.first, next.last = max(next.first, r.first), min(next.last, r.last.Index)
		for entries, bytes := 0, 0; next.first <= next.last && entries < moveEntries && bytes < moveBytes; entries++ {
			frame := b.Get(key(next.first))
			if frame == nil {
				return damage("group %s lacks entry %d", next.group, next.first)
			}
			if err := b.Put(key(next.first), slices.Clone(frame)); err != nil {
				return err
			}
			next.first++
			bytes += len(frame)
		}
		return writeRecords(tx, map[raft.GroupID]*record{next.group: r})
	})
	if err != nil {
		return err
	}
	if next.first > next.last {
		s.shrinking.unmoved = s.shrinking.unmoved[1:]
	}
	return s.refill()
}

// cut drops the free pages at the end of the file. bbolt keeps its list of free pages in memory, so it has to open the
// file anew.
func (s *Store) cut() error {
	next, err := duplicate(s.f)
	if err != nil {
		// The process has run out of file descriptors. Try again later.
		s.shrinking.written = true
		return nil
	}
	before := s.used
	if err := s.cutAndReopen(next); err != nil {
		return err
	}
	if err := s.refill(); err != nil {
		return err
	}
	if s.used < before {
		s.logger.Info("bolt log: the file shrinks", "file", s.path, "from_bytes", before, "to_bytes", s.used)
	}
	return nil
}

func (s *Store) cutAndReopen(next *os.File) error {
	// The cut may overwrite a page that is free, but that an earlier read transaction still uses.
	s.reading.Lock()
	defer s.reading.Unlock()
	var pages pageFile = s.f
	if s.wrapCut != nil {
		pages = (*s.wrapCut)(pages)
	}
	transaction, err := cutFile(pages, s.used, s.freePages())
	if err != nil {
		return errors.Join(err, next.Close())
	}
	if err := s.reopen(next, transaction); err != nil {
		// The store has no file now, so this error must not pass for one that allows a retry.
		return fmt.Errorf("the log is intact, but can't be opened again; restart the member: %s", err.Error())
	}
	return nil
}

// trim returns some of the space after the reserve to the file system, and reports whether it has finished. It gives up
// at an error, because a longer file does no harm.
func (s *Store) trim() (done bool) {
	info, err := s.f.Stat()
	keep := s.used + s.wantedReserve() + reserveStep
	if err != nil || !canTruncateMapped || info.Size() <= keep {
		return true
	}
	size := max(keep, info.Size()-trimBytes)
	s.reserved = min(s.reserved, size)
	return s.f.Truncate(size) != nil || size == keep
}
