package boltlog

//lint:file-ignore SA1019 Importers that pin bbolt 1.3, which has no bbolt/errors, could not tidy.

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

const (
	version = 2

	// deleteAtOnce limits how many compacted entries one write deletes, unless disk space is low.
	deleteAtOnce = 10_000

	// fillPercent packs pages more tightly than by default, because keys are inserted in increasing order.
	fillPercent = 0.9

	// newFile is the transaction ID that bbolt stores in a newly created file. A higher ID means that the file has been
	// written to.
	newFile = 1
)

var (
	metaBucket   = []byte("meta")
	groupsBucket = []byte("groups")
	versionKey   = []byte("version")
	ownerKey     = []byte("owner")
	sumKey       = []byte("sum") // the sum of the checksums of all groups' records
)

// Options identify the owner of the log. A file of another peer or cluster is rejected.
type Options struct {
	Cluster string // the cluster id; may be empty
	Peer    raft.PeerID
	Logger  *slog.Logger // default: warnings go to [slog.Default]
}

// Store is a [logmanager.Store] in a bbolt file.
type Store struct {
	openerHandle //lint:ignore U1000 package boltopen reaches it through its method
	locationHandle
	logGuard *logs.Guard
	file
	files vfs.FS // the file system, used for operations on the file's directory
	// dir is the directory that contains the bbolt file. If the path of the file is a symbolic link, dir is the directory
	// of the link's target.
	dir    string
	logger *slog.Logger
	// wrapCut is nil, except in tests that inject faults into a cut. It is a pointer, so that a Store stays comparable.
	wrapCut *func(pageFile) pageFile
	// largest is the size of the largest encoded entry loaded or written so far.
	largest atomic.Int64

	// writing guards the fields below, and the replacement of the file. The interfaces reserve Check, Room and Compact for the
	// goroutine that writes, but programs also call them from their probes, and close the store of an idle member.
	writing sync.Mutex

	failed error
	full   bool // the last transaction failed for lack of space
	// wasWritten is set by the first Write or Compact that succeeds.
	wasWritten bool
	// used is the file offset at which bbolt's last page ends. The rest of the file is preallocated space.
	used     int64
	reserved int64 // the offset up to which the file's disk space is known to be allocated

	holes holes

	// shrinking is a pointer, so that a Store stays comparable.
	shrinking *shrinking
}

var (
	_ logmanager.BoundedStore = (*Store)(nil)
	_ logmanager.CheckedStore = (*Store)(nil)
)

// Check implements [logmanager.CheckedStore]. A member calls it every second, so it also does a step of shrinking the
// file, if the store has been written to. Any goroutine may call it, and it waits for a Write in progress.
func (s *Store) Check() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	there, err := os.Stat(s.path)
	held, failed := s.f.Stat()
	if errors.Is(err, fs.ErrNotExist) ||
		(err == nil && failed == nil && !os.SameFile(there, held)) {
		return fmt.Errorf("bolt log: %w: %s was removed, moved or replaced while it was in use",
			raft.ErrLostLog, s.path)
	}
	s.allocateUnasked()
	return s.shrinkUnasked()
}

func logBucket(g raft.GroupID) []byte { return []byte("log/" + g) }

func key(i raft.Index) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }

// view runs a read-only transaction. The string what names the operation in errors.
func (s *Store) view(what string, read func(*bbolt.Tx) error) error {
	return failure(what, s.read(read))
}

// Load reads the whole log of the group once, to find its terms and configurations, and to verify
// that it is complete.
func (s *Store) Load(group raft.GroupID) (logmanager.Stored, error) {
	var st logmanager.Stored
	var largest int
	err := s.view("load", func(tx *bbolt.Tx) (err error) {
		st, largest, err = loadGroup(tx, group)
		return err
	})
	if err != nil && s.panicked.Load() && s.diskFree() == 0 {
		// Open has checked the file's structure. But a tmpfs needs space even to map a hole, and faults if it has none.
		err = fmt.Errorf("bolt log: load: %w: %s can't be read, as happens to a sparse copy on a full tmpfs; "+
			"make room, and open it again", raft.ErrDiskFull, s.path)
	}
	if err != nil {
		return logmanager.Stored{}, err
	}
	s.noteFrame(largest)
	s.writing.Lock()
	defer s.writing.Unlock()
	s.holes.isLoaded = true
	s.allocateUnasked()
	return st, nil
}

// sizeStep is the interval, in bytes, at which Load samples the log's cumulative size for [logmanager.Stored].Sizes.
const sizeStep = 256 << 10

// loadGroup reads and verifies the log of a group. It also returns the size of the largest entry.
func loadGroup(tx *bbolt.Tx, group raft.GroupID) (st logmanager.Stored, largest int, err error) {
	r, err := readRecord(tx, group)
	if err != nil {
		return st, 0, err
	}
	st = logmanager.Stored{HardState: r.hard, Base: r.base, Last: r.base}
	next, sum := r.first, uint64(0)
	var total, marked int64
	if b := tx.Bucket(logBucket(group)); b != nil {
		for c, k, v := cursor(b); k != nil; k, v = c.Next() {
			if next <= r.base.Index {
				if !bytes.Equal(k, key(next)) || len(v) < raft.MinFrame {
					return st, 0, damage("group %s lacks the compacted entry %d", group, next)
				}
			} else if err := load(&st, group, next, k, v); err != nil {
				return st, 0, err
			}
			total += int64(len(v))
			if next > r.base.Index && total-marked >= sizeStep {
				st.Sizes, marked = append(st.Sizes, logmanager.SizeMark{Index: next, Total: total}), total
			}
			sum += frameSum(v)
			largest = max(largest, len(v))
			next++
		}
	}
	if st.Last != r.last || next != r.last.Index+1 || sum != r.sum {
		return st, 0, damage("the log of group %s ends at %v and should end at %v, or some of its "+
			"entries are not the last ones written", group, st.Last, r.last)
	}
	return st, largest, nil
}

func cursor(b *bbolt.Bucket) (c *bbolt.Cursor, k, v []byte) {
	c = b.Cursor()
	k, v = c.First()
	return c, k, v
}

// load decodes the entry in v, and updates the terms, the configurations and the last entry in st.
func load(st *logmanager.Stored, group raft.GroupID, want raft.Index, k, v []byte) error {
	e, err := decode(group, want, k, v)
	if err != nil {
		return err
	}
	if e.Term != st.Last.Term || len(st.Runs) == 0 {
		st.Runs = append(st.Runs, logmanager.Run{First: e.Index, Term: e.Term})
	}
	if e.Kind == raft.EntryConfiguration {
		own, _, _ := raft.DecodeFrame(slices.Clone(v)) // can't fail: decode has verified the frame
		st.Configurations = append(st.Configurations, own)
	}
	st.Last = e.ID()
	return nil
}

// decode decodes the entry that should have index want. The entry shares v's memory.
func decode(group raft.GroupID, want raft.Index, k, v []byte) (raft.Entry, error) {
	e, n, err := raft.DecodeFrame(v)
	if err != nil {
		return e, fmt.Errorf("group %s, entry %d: %w", group, want, err)
	}
	if n != len(v) || e.Index != want || !bytes.Equal(k, key(want)) {
		return e, fmt.Errorf("%w: group %s has entry %d at key %x where entry %d belongs",
			raft.ErrCorrupt, group, e.Index, k, want)
	}
	return e, nil
}

// frameSum returns the checksum field of an encoded entry. Each group's metadata stores the sum of these checksums.
func frameSum(frame []byte) uint64 { return uint64(binary.LittleEndian.Uint32(frame[4:])) }

// Write executes the writes in one transaction. See [logmanager.Store].
func (s *Store) Write(batch []logmanager.Write) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	err := s.commit(batch)
	if errors.Is(err, logmanager.ErrAgain) {
		s.compactWithin(batch)
	}
	if err != nil {
		return err
	}
	return s.shrink()
}

// commit executes batch in one transaction. Any error but [logmanager.ErrAgain] fails the store permanently.
func (s *Store) commit(batch []logmanager.Write) error {
	if s.failed != nil {
		return s.failed
	}
	err := failure("write", s.update(func(tx *bbolt.Tx) error {
		changed := map[raft.GroupID]*record{}
		for i := range batch {
			w := &batch[i]
			if err := w.Group.Validate(); err != nil {
				return err
			}
			r := changed[w.Group]
			if r == nil {
				var err error
				if r, err = readRecord(tx, w.Group); err != nil {
					return err
				}
				changed[w.Group] = r
			}
			if err := s.write(tx, w, r); err != nil {
				return err
			}
		}
		return writeRecords(tx, changed)
	}))
	s.full = repeatable(err)
	if s.full {
		return fmt.Errorf("%w: %w", logmanager.ErrAgain, err)
	}
	if err == nil {
		s.wasWritten, s.shrinking.written = true, true
		err = s.refill()
	}
	s.failed = err
	return err
}

// write executes w, and updates the group's record r.
func (s *Store) write(tx *bbolt.Tx, w *logmanager.Write, r *record) error {
	if w.HardState != nil {
		r.hard = *w.HardState
	}
	if err := reset(tx, w, r); err != nil {
		return err
	}
	b, err := tx.CreateBucketIfNotExists(logBucket(w.Group))
	if err != nil {
		return err
	}
	b.FillPercent = fillPercent
	if w.Truncate != 0 && w.Truncate <= r.base.Index {
		return fmt.Errorf("group %s: can't truncate from entry %d: the log begins after %v", w.Group,
			w.Truncate, r.base)
	}
	if w.Truncate != 0 && w.Truncate <= r.last.Index {
		for i := r.last.Index; i >= w.Truncate; i-- {
			if err := remove(b, w.Group, i, r); err != nil {
				return err
			}
		}
		if r.last, err = idAt(b, w.Group, w.Truncate-1, r); err != nil {
			return err
		}
	}
	for i := range w.Entries {
		e := &w.Entries[i]
		if e.Index != r.last.Index+1 {
			return fmt.Errorf("group %s: can't append entry %d, need entry %d", w.Group, e.Index,
				r.last.Index+1)
		}
		frame := e.AppendFrame(nil)
		s.noteFrame(len(frame))
		if err := b.Put(key(e.Index), frame); err != nil {
			return err
		}
		r.last, r.sum = e.ID(), r.sum+frameSum(frame)
	}
	return s.compact(b, w, r)
}

// remove deletes entry i from the bucket, and subtracts its checksum from the total in r.
func remove(b *bbolt.Bucket, group raft.GroupID, i raft.Index, r *record) error {
	v := b.Get(key(i))
	if len(v) < raft.MinFrame {
		return damage("group %s lacks entry %d", group, i)
	}
	r.sum -= frameSum(v)
	return b.Delete(key(i))
}

// idAt returns the term and index of entry i. The entry must be in the log, or be the last one that was compacted.
func idAt(b *bbolt.Bucket, group raft.GroupID, i raft.Index, r *record) (raft.LogID, error) {
	if i == r.base.Index {
		return r.base, nil
	}
	e, err := decode(group, i, key(i), b.Get(key(i)))
	return e.ID(), err
}

// CanRewind implements [logmanager.RewindingStore].
func (s *Store) CanRewind() bool { return true }

// reset removes all of the group's entries if w.Reset is set. The log then continues at w.Reset.Index+1.
func reset(tx *bbolt.Tx, w *logmanager.Write, r *record) error {
	if w.Reset == (raft.LogID{}) {
		return nil
	}
	if (w.Reset.Index < r.base.Index && !w.Rewind) || w.Reset.Term < r.base.Term {
		return fmt.Errorf("group %s: can't reset to %v: the log begins after %v", w.Group, w.Reset,
			r.base)
	}
	err := tx.DeleteBucket(logBucket(w.Group))
	if err != nil && !errors.Is(err, bbolt.ErrBucketNotFound) {
		return err
	}
	r.base, r.last, r.first, r.sum = w.Reset, w.Reset, w.Reset.Index+1, 0
	return nil
}

// compact advances the start of the log to after w.Compact, if that is set. To keep each write short, it deletes only a
// limited number of the compacted entries from the bucket. Later writes delete the rest, and readers ignore them
// meanwhile.
func (s *Store) compact(b *bbolt.Bucket, w *logmanager.Write, r *record) (err error) {
	if w.Compact > r.base.Index {
		if w.Compact > r.last.Index {
			return fmt.Errorf("group %s: can't compact up to %d: the log ends at %d", w.Group, w.Compact,
				r.last.Index)
		}
		if r.base, err = idAt(b, w.Group, w.Compact, r); err != nil {
			return err
		}
	}
	if r.first > r.base.Index {
		return nil
	}
	for n := s.deletions(); n > 0 && r.first <= r.base.Index; n-- {
		if err := remove(b, w.Group, r.first, r); err != nil {
			return err
		}
		r.first++
	}
	return nil
}

// Read appends entries to dst, see [logmanager.Store]. It appends none if the log ends before lo.
func (s *Store) Read(
	group raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry,
) ([]raft.Entry, error) {
	begin := len(dst)
	err := s.view("read", func(tx *bbolt.Tx) error {
		r, err := readRecord(tx, group)
		if err != nil {
			return err
		}
		if lo <= r.base.Index {
			return fmt.Errorf("entry %d, the log begins with %d: %w",
				lo, r.base.Index+1, raft.ErrCompacted)
		}
		hi = min(hi, r.last.Index)
		b := tx.Bucket(logBucket(group))
		if lo > hi || b == nil {
			return nil
		}
		c, bytes := b.Cursor(), 0
		for k, v := c.Seek(key(lo)); lo <= hi; k, v = c.Next() {
			bytes += len(v)
			if bytes > maxBytes && len(dst) > begin {
				return nil
			}
			e, err := decode(group, lo, k, slices.Clone(v))
			if err != nil {
				return err
			}
			dst = append(dst, e)
			lo++
		}
		return nil
	})
	if err != nil {
		return dst[:begin], err
	}
	return dst, nil
}

// Close releases the file.
func (s *Store) Close() error {
	defer s.logGuard.Close(context.Background())
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.failed == nil {
		s.failed = fmt.Errorf("bolt log: %w", raft.ErrStopped)
	}
	return failure("close", s.close())
}

func failure(what string, err error) error {
	if err == nil {
		return nil
	}
	if vfs.IsFull(err) {
		err = fmt.Errorf("%w: %w", raft.ErrDiskFull, err)
	}
	return fmt.Errorf("bolt log: %s: %w", what, err)
}
