package logmanager

import (
	"errors"
	"math"

	"github.com/jraft-go/jraft/raft"
)

// batchBytes limits the payload of a batch, unless a single record is larger. It bounds how much a reader must
// scan to find an entry.
const batchBytes = 64 << 10

var errUnfinished = errors.New("log store: an earlier write was interrupted by a panic")

func (s *stream) write(batch []Write) error {
	if s.failed != nil {
		return s.failed
	}
	// Mark the store as failed until the write completes, so that it stays failed if the write panics.
	s.failed = errUnfinished
	s.growBufferFor(batch[s.done.writes:])
	for s.done.writes < len(batch) {
		err := s.content.add(&batch[s.done.writes])
		if err != nil {
			return s.interrupt(err)
		}
		s.done = step{writes: s.done.writes + 1}
	}
	if err := s.flush(); err != nil {
		return s.interrupt(err)
	}
	s.done, s.failed = step{}, nil
	if s.mayRetire {
		s.content.retireFront()
	}
	return nil
}

// interrupt ends a failed Write, and returns err. After [ErrAgain], the caller may retry the Write, which continues
// where it stopped. Any other error fails the store permanently.
func (s *stream) interrupt(err error) error {
	s.failed = err
	if errors.Is(err, ErrAgain) {
		s.failed = nil
	}
	return err
}

// step records how much of its input a call of Store.Write has encoded, so that a retry after ErrAgain can continue
// from there.
type step struct {
	writes  int  // the number of writes that are completely encoded
	part    part // the last encoded part of the current write: its hard state, reset or truncation
	entries int  // the number of encoded entries of the current write
}

type part uint8

const (
	hardStateAdded part = 1 + iota
	resetAdded
	truncateAdded
)

func (s *stream) room() int64 {
	next := s.spares.room.Load()
	if next == math.MaxInt64 {
		return next
	}
	room := min(max(s.last().size-s.end, next-s.opening), s.spares.copyRoom.Load())
	return max(room-batchHead-alignment-closeBytes, 0)
}

// last returns the segment that is written to.
func (s *stream) last() *segment { return s.segments[len(s.segments)-1] }

// fresh reports whether the last segment has no batch yet.
func (s *stream) fresh() bool { return s.end == segmentHead && len(s.buf) == 0 }

// reserve prepares the write buffer for a record of n bytes that belongs to the group with this number. It starts a new
// batch if the current one is full or belongs to another group. It starts a new segment if the record does not fit.
func (s *stream) reserve(number uint32, n int) error {
	if s.batchStart >= 0 {
		payload := len(s.buf) - s.batchStart - batchHead
		if s.open.group != number || (payload > 0 && payload+n > batchBytes) {
			s.endBatch()
		}
	}
	need := int64(n + closeBytes + alignment)
	if s.batchStart < 0 {
		need += batchHead
	}
	if s.fresh() {
		need += s.content.openingBytes()
	}
	if s.end+int64(len(s.buf))+need > s.last().size {
		if err := s.rotate(int64(n)); err != nil {
			return err
		}
	}
	if s.fresh() {
		s.content.addOpening()
	}
	s.growBuffer(batchHead + n + alignment)
	if s.batchStart < 0 {
		s.beginBatch(number)
	}
	return nil
}

// rotate starts a new segment with space for a record of n bytes. It first syncs all buffered writes to the old
// segment, so that only the newest segment can ever end in a torn write.
func (s *stream) rotate(n int64) error {
	if err := s.flush(); err != nil {
		return err
	}
	if err := s.clearStale(); err != nil {
		return err
	}
	s.direct.close() // free the file descriptor, which the next segment may need
	openings := s.dialect.openings * s.content.openingBytes()
	need := segmentHead + openings + batchHead + n + alignment + closeBytes
	seg, err := s.spares.take(need)
	if err != nil {
		return err
	}
	s.push(seg)
	s.end, s.opening = segmentHead, segmentHead+s.content.openingBytes()
	s.preparer.notify()
	// Schedule a check for deletable segments. The new segment begins with a checkpoint of all groups, so older
	// segments are now needed only if they have uncompacted entries.
	s.mayRetire = true
	return s.raiseMark()
}

func (s *stream) beginBatch(number uint32) {
	s.batchStart = len(s.buf)
	s.open = batch{segment: s.last().number, sequence: s.sequence + 1, back: s.bufferedBatches, group: number}
	s.buf = append(s.buf, make([]byte, batchHead)...)
}

// endBatch completes the open batch, if there is one.
func (s *stream) endBatch() {
	if s.batchStart < 0 {
		return
	}
	payload := s.batchStart + batchHead
	s.open.payload = uint32(len(s.buf) - payload)
	s.buf = append(s.buf, make([]byte, alignment)...)[:payload+int(s.open.padded())]
	s.open.sum = raft.Checksum(s.buf[payload:])
	s.open.encode(s.buf[s.batchStart:], s.last().salt)
	s.sequence++
	s.bufferedBatches++
	s.batchStart = -1
	s.clean = false
}

// flush writes and syncs the buffer, and then publishes it to readers.
func (s *stream) flush() error {
	s.endBatch()
	if len(s.buf) > 0 {
		if err := s.sync(); err != nil {
			return err
		}
	}
	s.content.publish()
	return nil
}

// sync makes the buffer durable.
func (s *stream) sync() error {
	seg := s.last()
	done, err := s.writeDirect(seg)
	if err == nil && !done {
		err = s.writeCached(seg)
	}
	if err != nil {
		return err
	}
	s.durable.Store(s.sequence)
	s.end += int64(len(s.buf))
	s.emptyBuffer()
	s.bufferedBatches = 0
	return nil
}

// writeCached writes the buffer through the page cache, and syncs it. The write can run out of space although the
// segment is preallocated, because copy-on-write file systems such as btrfs and ZFS allocate new blocks. A failed
// write can be retried, but a failed sync can't.
func (s *stream) writeCached(seg *segment) error {
	if _, err := seg.file.WriteAt(s.buf, s.end); err != nil {
		return retryable(storageError("write "+seg.name, err))
	}
	if err := seg.file.SyncData(); err != nil {
		return storageError("sync "+seg.name, err)
	}
	return nil
}

// writeClose ends the stream with a batch that records a clean shutdown. Recovery then treats any incomplete earlier
// batch as corruption, and not as an interrupted write. Every segment reserves space for this batch.
func (s *stream) writeClose() error {
	if s.fresh() {
		// An empty segment needs no shutdown record. Its existence already proves that all earlier writes were synced.
		return nil
	}
	s.beginBatch(0)
	at := len(s.buf)
	s.buf = endRecord(append(beginRecord(s.buf, recordClose), make([]byte, 7)...), at)
	s.open.records++
	if err := s.flush(); err != nil {
		return err
	}
	return s.raiseMark()
}
