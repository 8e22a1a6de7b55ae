package logmanager

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// segment is one file of the log.
type segment struct {
	number uint64
	// salt is mixed into the checksums of batch headers, so that a client's command can't imitate a header.
	salt uint32
	name string // the path
	size int64
	// start is the total size of all earlier segments, including those deleted since the log was opened.
	start uint64
	// filled is the offset up to which the file has been written, not just allocated.
	filled int64
	file   vfs.File
	// hasOpening is true once the segment has its first batch, which records the state of every group.
	hasOpening bool
	// stale is true if the file was recycled from an older segment, whose data may still follow the last batch.
	stale bool

	uncached atomic.Bool // the segment was opened for direct I/O

	// stream.retired.mu guards the following fields.
	readers int
	closed  bool
	// parked is true for an old segment whose file is opened only while it is being read. At other times, the field
	// file is nil.
	parked bool
}

var errUnreadable = errors.New("unreadable")

// readAt fills p from offset at. An error names the file and the offset.
func (s *segment) readAt(p []byte, at int64) error {
	n, err := s.file.ReadAt(p, at)
	if n == len(p) {
		return nil // ReadAt may return io.EOF with a full read
	}
	if errors.Is(err, io.EOF) {
		return corrupt(s.name, at+int64(n), "the file ends here")
	}
	return fmt.Errorf("log store: %s is %w at offset %d: %w", s.name, errUnreadable, at+int64(n), err)
}

const (
	segmentPrefix = "log-"
	segmentSuffix = ".seg"
	spareSuffix   = ".new"
	retiredSuffix = ".old"
	lockName      = "LOCK"
)

func segmentName(number uint64) string { return fmt.Sprintf("%s%08d", segmentPrefix, number) }

// parseSegmentName returns the segment number in a file name. It returns false if the name is not that of a segment
// with this suffix.
func parseSegmentName(name, suffix string) (number uint64, ok bool) {
	digits, found := strings.CutSuffix(name, suffix)
	if !found {
		return 0, false
	}
	if _, err := fmt.Sscanf(digits, segmentPrefix+"%d", &number); err != nil {
		return 0, false
	}
	return number, number > 0 && segmentName(number) == digits
}

// segmentMaker creates segment files under a temporary name, and renames them to log-N.seg when they are needed.
//
// Invariant: a file named log-N.seg has a durable header, and all of its space is allocated. The unused part contains
// zeros, or old data if the file was recycled.
type segmentMaker struct {
	files     vfs.FS
	dir       string
	dirHandle vfs.Dir
	owner     identity
	// salt is the random seed for the checksums of batch headers.
	salt uint64
	// firstSize is the size of the first segment file. Later files double in size, up to maxSize.
	firstSize, maxSize int64
	next               uint64 // number of the next segment
	size               int64  // planned size of the next segment
	version            uint32
}

// fillBytes is how much of the preallocated next segment is zeroed and synced in one step. A Write that needs the
// segment waits for at most one such step.
const fillBytes = 512 << 10

// create creates the next segment. It is smaller than planned if the disk lacks the space, but has
// at least atLeast bytes.
func (m *segmentMaker) create(atLeast int64) (*segment, error) {
	for size := m.affordableSize(atLeast); ; size = max(size/2, atLeast) {
		s, err := m.createWith(size)
		if err == nil || size <= atLeast || !errors.Is(err, vfs.ErrNoSpace) {
			return s, err
		}
	}
}

// affordableSize returns the size for the next segment, normally at most a quarter of the free space. That leaves room
// for a snapshot, which log compaction needs.
func (m *segmentMaker) affordableSize(atLeast int64) int64 {
	size, free := m.size, m.free()
	return max(min(size, max(free/4, m.firstSize), max(free, atLeast)), atLeast)
}

// free returns the free disk space, or math.MaxInt64 if it is unknown.
func (m *segmentMaker) free() int64 {
	free, err := m.files.Free(m.dir)
	if err != nil {
		return math.MaxInt64
	}
	return free
}

func (m *segmentMaker) createWith(size int64) (*segment, error) {
	s := &segment{number: m.next, size: size, filled: segmentHead}
	s.salt = segmentSalt(m.salt, s.number)
	s.name = path.Join(m.dir, segmentName(m.next)+spareSuffix)
	file, err := vfs.CreateInPlace(m.files, s.name)
	if err != nil {
		return nil, storageError("create "+s.name, err)
	}
	s.file = file
	err = file.Allocate(s.size)
	if err == nil {
		err = m.writeHead(s)
	}
	if err != nil {
		return nil, storageError("prepare "+s.name, errors.Join(err, m.discard(s)))
	}
	return s, nil
}

func (m *segmentMaker) writeHead(s *segment) error {
	if _, err := s.file.WriteAt(encodeSegmentHead(s, m.owner, m.version), 0); err != nil {
		return err
	}
	return s.file.Sync()
}

// fill zeroes the next part of a preallocated segment. It returns false if nothing was left to zero.
//
// The first write to a block changes file system metadata, which slows the next sync. Zeroing pays that cost before the
// log's appends would. The zeros bypass the page cache if possible, because they are never read.
func (m *segmentMaker) fill(s *segment) (more bool, err error) {
	n := min(s.size-s.filled, fillBytes-s.filled%fillBytes)
	if n == 0 {
		return false, nil
	}
	err = vfs.WriteZerosDirectly(m.files, s.name, s.filled, n)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, vfs.ErrNoSpace) {
		if err = vfs.WriteZeros(s.file, s.filled, s.filled+n); err == nil {
			err = s.file.SyncData()
		}
	}
	if err != nil {
		return false, storageError("fill "+s.name, err)
	}
	s.filled += n
	return true, nil
}

// discard closes and deletes a preallocated segment file that has not become part of the log.
func (m *segmentMaker) discard(s *segment) error {
	return errors.Join(s.file.Close(), m.files.Remove(s.name))
}

// publish gives a preallocated segment its final name. The caller must sync the directory. After [ErrAgain], the name
// is unchanged.
//
// The file stays open, because reopening could run out of file descriptors. The exception is Windows, which can't
// rename an open file.
func (m *segmentMaker) publish(s *segment) error {
	err := m.rename(s)
	if !errors.Is(err, vfs.ErrFileOpen) {
		return err
	}
	if err := s.file.Close(); err != nil {
		return storageError("close "+s.name, err)
	}
	renameErr := m.rename(s)
	file, err := m.files.Open(s.name)
	if err != nil {
		return storageError("open "+s.name, err)
	}
	s.file = file
	return renameErr
}

func (m *segmentMaker) rename(s *segment) error {
	name := path.Join(m.dir, segmentName(s.number)+segmentSuffix)
	if err := m.files.Rename(s.name, name); err != nil {
		return retryable(storageError("rename "+s.name, err))
	}
	s.name = name
	return nil
}

// current returns the path of the segment that is written to.
func (m *segmentMaker) current() string {
	return path.Join(m.dir, segmentName(m.next-1)+segmentSuffix)
}

// setNext sets the number and size of the segment that will follow s. The size doubles, within the configured limits.
func (m *segmentMaker) setNext(s *segment) {
	m.next = s.number + 1
	m.size = min(max(2*s.size, m.firstSize), m.maxSize)
}

// retryable wraps err in [ErrAgain] if it reports a temporary lack of resources. Use it only for operations that are
// safe to repeat.
func retryable(err error) error {
	if vfs.IsTransient(err) {
		return fmt.Errorf("%w: %w", ErrAgain, err)
	}
	return err
}

// storageError adds the failed operation to a file system error, and returns nil if err is nil. If the disk is full,
// the result also wraps [raft.ErrDiskFull].
func storageError(what string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, vfs.ErrNoSpace) {
		return fmt.Errorf("log store: %s: %w: %w", what, raft.ErrDiskFull, err)
	}
	return fmt.Errorf("log store: %s: %w", what, err)
}
