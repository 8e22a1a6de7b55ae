package logmanager

import (
	"encoding/binary"
	"fmt"
	"path"

	"github.com/jraft-go/jraft/raft"
)

// scanBytes is how much of a segment is read at once when the log is opened.
const scanBytes = 1 << 20

// recover replays the stream, and prepares the store to append at its end. It modifies no segment until it has
// verified them all.
func (s *stream) recover() error {
	numbers, err := s.list()
	if err != nil {
		return err
	}
	if s.mark, err = openMark(s.files, s.dir); err != nil {
		return err
	}
	if len(numbers) == 0 {
		if lost := s.mark.newest.segment; lost > 0 {
			return s.missing(lost)
		}
		s.end = segmentHead
		first, err := s.spares.take(0)
		if err != nil {
			return err
		}
		s.push(first)
		return s.raiseMark()
	}
	last, err := s.content.replayAll(numbers)
	if err != nil {
		return err
	}
	s.spares.maker.setNext(s.last())
	if err := s.rewriteEnd(last); err != nil {
		return err
	}
	if err := s.clearStale(); err != nil {
		return err
	}
	// Sync the directory, because the previous process may have died just after renaming a segment.
	if err := s.dirHandle.Sync(); err != nil {
		return storageError("sync "+s.dir, err)
	}
	return s.raiseMark()
}

// streamEnd describes how the newest segment ends when the log is opened: its last complete write, and any torn write
// after it.
type streamEnd struct {
	lastAppendAt int64 // the offset at which the last complete append begins
	// data is a verified copy of the last complete write, which recovery may have to write again. Rereading it from the
	// file would be unsafe: if its sync had failed, the kernel may drop it from the page cache at any moment.
	data []byte
	// tornEnd is where a trailing incomplete append ends. It equals stream.end if there is no such append.
	tornEnd int64
}

// replayFrom opens and replays the segments with the given numbers. On error, numbers[at] is the segment that failed.
func (s *stream) replayFrom(numbers []uint64) (last streamEnd, at int, err error) {
	w := window{minRead: scanBytes}
	for i, number := range numbers {
		name := path.Join(s.dir, segmentName(number)+segmentSuffix)
		seg := &segment{number: number, name: name}
		if seg.file, err = s.files.Open(name); err != nil {
			return last, i, storageError("open "+name, err)
		}
		s.push(seg)
		if seg.size, err = seg.file.Size(); err != nil {
			return last, i, storageError("size of "+name, err)
		}
		w.setSegment(seg)
		if last, err = s.scan(&w, i == len(numbers)-1); err != nil {
			return last, i, err
		}
	}
	return last, len(numbers), s.checkMark()
}

// scan replays the batches of one segment, and checks what follows them.
func (s *stream) scan(w *window, last bool) (end streamEnd, err error) {
	seg := w.segment
	b, err := w.read(0, int(min(seg.size, segmentHead)))
	if err == nil {
		err = seg.readHead(b, s.owner, s.dialect.version)
	}
	if err != nil {
		return end, err
	}
	before := s.end
	s.end = segmentHead
	end.lastAppendAt = s.end
	var h batch
	for s.end < seg.size {
		valid, err := w.head(&h, s.end)
		if err != nil {
			return end, err
		}
		if valid && s.frontRemoved() && s.sequence == 0 {
			// The log's earlier segments have been deleted, so its first batch may have any sequence number.
			s.sequence = h.sequence - 1
		}
		if !valid || h.sequence != s.sequence+1 || h.padded() > seg.size-s.end-batchHead {
			break
		}
		payload, err := w.read(s.end+batchHead, int(h.padded()))
		if err != nil {
			return end, err
		}
		if raft.Checksum(payload) != h.sum {
			if (last && !s.wasDurable(seg, &h)) || !s.content.isolate(seg, &h, payload[:h.payload]) {
				break
			}
		} else if err := s.content.replay(seg, &h, payload[:h.payload]); err != nil {
			return end, err
		}
		if h.back == 0 {
			end.lastAppendAt, end.data = s.end, end.data[:0]
		}
		if last {
			end.data = append(h.appendTo(end.data, seg.salt), payload...)
		}
		s.sequence = h.sequence
		s.end += batchHead + h.padded()
	}
	if s.frontRemoved() && s.end == segmentHead && len(s.segments) == 1 {
		return end, corrupt(seg.name, s.end, "the first segment does not say where the log begins")
	}
	end.tornEnd, err = s.checkEnd(w, last, before)
	return end, err
}

// wasDurable reports whether the batch h at offset s.end is known to have been synced: the WATERMARK file covers it, or
// a later write follows it. If so, its bad checksum means corruption, and not a torn write.
func (s *stream) wasDurable(seg *segment, h *batch) bool {
	if h.sequence <= s.mark.newest.sequence {
		return true
	}
	w := window{minRead: windowBytes, segment: seg}
	for at, next := s.end, *h; next.first() <= h.sequence; {
		at += batchHead + next.padded()
		if valid, _ := w.head(&next, at); !valid {
			// No later write follows the damaged batch, so it may be a torn write. A read error can be ignored here,
			// because checkEnd reads these bytes again and reports it.
			return false
		}
	}
	return true
}

// frontRemoved reports whether the stream's oldest segments have been removed.
func (s *stream) frontRemoved() bool { return s.segments[0].number > 1 }

// checkEnd classifies the bytes after the last valid batch of a segment:
//
//   - Zeros are the normal end of a segment, unless the batch numbers in the next segment reveal a gap.
//   - Nonzero bytes in any segment but the last are corruption, because a segment is synced before the next one is
//     started.
//   - Nonzero bytes in the last segment are a torn append. But they are corruption if a batch of a later append
//     follows, because an append begins only when the previous one is durable.
//
// checkEnd returns the offset at which the torn append ends. In a file that was recycled from an older segment, nonzero
// bytes may just be old data. There, only batches with a valid header count as part of the torn append.
func (s *stream) checkEnd(w *window, last bool, before int64) (torn int64, err error) {
	seg := w.segment
	if torn, err = w.lastNonZero(s.end); err != nil || torn == s.end {
		closed := s.clean && s.end > segmentHead
		// The rest of the file reads as zeros. After a crash, a recycled last segment must still be zeroed again,
		// because its zeros may be only in the page cache.
		seg.stale = seg.stale && last && !closed
		return torn, err
	}
	var h batch
	if s.end == segmentHead && len(s.segments) > 1 {
		valid, err := w.head(&h, s.end)
		if err != nil {
			return 0, err
		}
		if valid && h.first() > s.sequence+1 {
			sealed := s.segments[len(s.segments)-2]
			return 0, corrupt(sealed.name, before, fmt.Sprintf(
				"batches %d to %d are missing, %s continues with the next one",
				s.sequence+1, h.first()-1, seg.name))
		}
	}
	if !last {
		return 0, corrupt(seg.name, s.end, fmt.Sprintf(
			"batch %d is damaged, in a segment that was complete", s.sequence+1))
	}
	used := torn
	if seg.stale {
		torn = s.end
	}
	for at := s.end; ; at += alignment {
		if at, err = w.nextHead(&h, at, used); err != nil || at >= used {
			return torn, err
		}
		if seg.stale {
			torn = min(at+batchHead+h.padded(), used)
		}
		if h.first() > s.sequence+1 {
			return 0, corrupt(seg.name, s.end, fmt.Sprintf(
				"batch %d is damaged, and batch %d was written after it", s.sequence+1, h.sequence))
		}
	}
}

// withoutZeros returns the length of b without the zeros at its end.
func withoutZeros(b []byte) int {
	for len(b) >= 8 && binary.LittleEndian.Uint64(b[len(b)-8:]) == 0 {
		b = b[:len(b)-8]
	}
	for len(b) > 0 && b[len(b)-1] == 0 {
		b = b[:len(b)-1]
	}
	return len(b)
}

// rewriteEnd makes the end of the recovered log durable, before the member relies on it.
//
// If the previous process was killed or its sync failed, its last complete write may exist only in the page cache.
// Another sync is not enough: after a failed sync, some kernels report success without writing the data. So rewriteEnd
// repeats the write, unless it is known to be durable.
//
// rewriteEnd also zeroes a torn write, so that the remains can't be mistaken for part of the next write. A crash during
// rewriteEnd is harmless, because only the torn bytes change.
func (s *stream) rewriteEnd(last streamEnd) error {
	seg := s.last()
	if last.tornEnd > s.end {
		s.log.Warn("log store: removed the last write, which is incomplete. This is normal after a "+
			"power loss or a kill; otherwise the disk has lost data that may have been acknowledged",
			"file", seg.name, "offset", s.end, "bytes", last.tornEnd-s.end, "batch", s.sequence+1)
	}
	if last.lastAppendAt == last.tornEnd {
		return nil
	}
	if last.tornEnd > s.end || s.sequence > s.mark.newest.sequence {
		data := append(last.data, make([]byte, last.tornEnd-s.end)...)
		if _, err := seg.file.WriteAt(data, last.lastAppendAt); err != nil {
			return storageError("write "+seg.name, err)
		}
	}
	return storageError("sync "+seg.name, seg.file.SyncData())
}
