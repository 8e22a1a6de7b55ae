package logmanager

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// stream is the lower layer of the log store. It appends checksummed batches of records to segment files, syncs them,
// and finds the last complete batch after a crash. It leaves the meaning of the records to the upper layer, [content].
type stream struct {
	content   content
	dialect   *dialect
	log       *slog.Logger
	logGuard  *logs.Guard
	files     vfs.FS
	dir       string
	owner     identity
	covered   func(raft.GroupID) raft.Index
	visit     func(*Record) error
	lock      vfs.Lock
	dirHandle vfs.Dir
	mark      markFile
	// markMu guards the watermark file, which both the writer and a background goroutine update.
	markMu   sync.Mutex
	durable  atomic.Uint64 // the sequence number of the last batch that this process has made durable
	preparer preparer
	spares   spares
	retired  retired
	archive  *logarchive.Archive
	// lastFile is the file of the last segment. It is atomic, because programs call Check from their probes.
	lastFile atomic.Pointer[namedFile]

	// The fields below belong to the goroutine that writes.

	segments []*segment // oldest first; the last one is written to
	end      int64      // where the next append goes in the last segment
	// opening is the size of the header and checkpoint at the start of the newest segment.
	opening  int64
	sequence uint64 // the sequence number of the last batch
	clean    bool   // the last batch records a clean shutdown
	failed   error  // if not nil, every write fails with this error
	// done records how far the current Write got, so that it can resume after a temporary error (ErrAgain).
	done step
	// mayRetire is set if the oldest segment may have become deletable.
	mayRetire bool
	direct    direct

	// buf collects the encoded records for the next write to the segment file.
	buf []byte
	// blocks is the aligned memory of buf; see segment_buffer.go.
	blocks []byte
	// usualAppend is a moving average of the sizes of the writes to the segment files.
	usualAppend int64
	// batchStart is the offset in buf of the batch that is being built, or -1 if there is no such batch.
	batchStart      int
	open            batch  // the header of the batch that is being built
	bufferedBatches uint32 // the number of completed batches in buf
}

// namedFile is an open file, with its path.
type namedFile struct {
	file vfs.File
	name string
}

// content encodes and interprets the records in a stream. [Shared] implements it.
type content interface {
	// add encodes w into the write buffer. On a retry after ErrAgain, it skips the parts that are already encoded.
	add(w *Write) error
	// addOpening buffers the checkpoint of all groups with which each segment begins. openingBytes returns an upper
	// bound for the checkpoint's size.
	addOpening()
	openingBytes() int64
	// publish makes the added records visible to readers. They are durable by now.
	publish()
	// retireFront queues the oldest segments for deletion if no group needs them. It is called only when all writes are
	// synced.
	retireFront()

	// replayAll rebuilds the in-memory state by replaying the segments with the given numbers.
	replayAll(numbers []uint64) (streamEnd, error)
	replay(seg *segment, h *batch, payload []byte) error
	// isolate reports whether a corrupt batch affects only one group, so that replay can continue. It is not called for
	// a torn write.
	isolate(seg *segment, h *batch, payload []byte) bool
}

// init locks dir, and recovers the stream in it.
func (s *stream) init(files FS, dir string, o SegmentOptions, d *dialect, c content) error {
	err := o.complete()
	if err != nil {
		return err
	}
	s.content, s.dialect, s.files, s.dir, s.batchStart = c, d, files, dir, -1
	s.log, s.logGuard = logs.Guarded(o.Logger)
	s.owner, s.covered, s.visit = identity{o.Cluster, o.Peer}, o.Covered, o.visit
	s.archive = o.Archive
	if err := files.MkdirAll(dir); err != nil {
		return storageError("create "+dir, err)
	}
	if s.lock, err = files.Lock(path.Join(dir, lockName), o.Holder); err != nil {
		return storageError("lock", err)
	}
	if s.dirHandle, err = files.OpenDir(dir); err != nil {
		return errors.Join(storageError("open "+dir, err), s.lock.Close())
	}
	s.spares.init(segmentMaker{
		files: files, dir: dir, dirHandle: s.dirHandle, owner: s.owner, salt: o.Salt, version: d.version,
		firstSize: o.FirstSegmentBytes, maxSize: o.MaxSegmentBytes,
		next: 1, size: o.FirstSegmentBytes,
	})
	if err := s.recover(); err != nil {
		return errors.Join(err, s.release())
	}
	return nil
}

// push makes seg the last segment.
func (s *stream) push(seg *segment) {
	if len(s.segments) > 0 {
		seg.start = s.last().start + uint64(s.last().size)
	}
	s.segments = append(s.segments, seg)
	s.lastFile.Store(&namedFile{seg.file, seg.name})
	if n := len(s.segments) - 1 - s.dialect.openSegments; n >= 0 {
		s.retired.park(s.segments[n])
	}
}

func (s *stream) prepare() error {
	removal := errors.Join(s.retired.remove(s.removeOrArchive), s.eraseSome())
	for {
		if more, err := s.spares.prepare(); !more || err != nil {
			return errors.Join(removal, err)
		}
	}
}

func (s *stream) close() error {
	if s.lock == nil {
		return nil
	}
	var err error
	if s.failed == nil {
		// Zero any old data in a recycled segment file before recording a clean shutdown. After a clean shutdown, the
		// next start assumes that this was done.
		err = s.clearStale()
	}
	if s.failed == nil && !s.clean && s.sequence > 0 && (err == nil || errors.Is(err, ErrAgain)) {
		err = errors.Join(err, s.writeClose())
	}
	s.failed = fmt.Errorf("log store: %w", raft.ErrStopped)
	return errors.Join(err, s.release())
}

func (s *stream) check() error {
	if err := s.lock.Check(); err != nil {
		return fmt.Errorf("log store: %w: %s was removed, moved or replaced while it was in use: %w",
			raft.ErrLostLog, s.dir, err)
	}
	// Only the last segment is checked, because only it takes new writes. If an older one is lost, a member that goes on
	// can still take the snapshot that makes that segment unnecessary.
	last := s.lastFile.Load()
	// Load the file again, because a concurrent Write may have begun another segment, and deleted this one.
	if vfs.IsDisplaced(last.file, last.name) && last == s.lastFile.Load() {
		return fmt.Errorf("log store: %w: %s was removed, moved or replaced while it was in use", raft.ErrLostLog, last.name)
	}
	return nil
}

func (s *stream) release() error {
	err := errors.Join(s.spares.close(), s.retired.close())
	s.stopPreparer()
	s.direct.close()
	for _, seg := range s.segments {
		err = errors.Join(err, s.retired.closeLive(seg))
	}
	if s.mark.file != nil {
		err = errors.Join(err, s.mark.file.Close())
	}
	err = errors.Join(err, s.dirHandle.Close(), s.lock.Close())
	s.lock = nil
	return err
}
