package logmanager

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// watermark is a position up to which the log is known to be durable: a segment number, and a batch's sequence number.
// It is stored in a separate file, to detect that the end of the log was lost. Without it, a log whose last segment was
// deleted, or whose last writes were zeroed, would just look shorter.
//
// Invariant: a batch is synced before the watermark advances to it. So after a crash the watermark may lag behind the
// log, but a log that ends before its watermark is corrupt.
type watermark struct{ segment, sequence uint64 }

// The WATERMARK file records how far the log is known to be durable. It has two slots, and each update overwrites the
// older one, so a torn write leaves the other intact. Updates happen in place, so they need neither free disk space nor
// a new file descriptor.
const (
	markName    = "WATERMARK"
	markMagic   = "JRAFTMRK"
	markVersion = 1
	markBytes   = 40
	// markStride is the distance between the file's two slots. They are in different disk sectors, so that a torn write
	// can't damage both.
	markStride = 4096
)

// markFile is the open WATERMARK file, which records how far the log is known to be durable.
type markFile struct {
	name   string
	file   vfs.File
	newest watermark
	// next is the file offset for the next update. Updates alternate between two slots, and always overwrite the older
	// one.
	next int64
}

// openMark opens or creates the WATERMARK file, which records how far the log is durable. Of the file's two slots, it
// uses the newest valid one. A corrupt slot is not an error, because the log itself may be intact.
func openMark(files vfs.FS, dir string) (m markFile, err error) {
	m.name = path.Join(dir, markName)
	m.file, err = files.Open(m.name)
	if errors.Is(err, fs.ErrNotExist) {
		m.file, err = vfs.CreateInPlace(files, m.name)
	}
	if err != nil {
		return m, storageError("open "+m.name, err)
	}
	for at := int64(0); at < 2*markStride; at += markStride {
		b := make([]byte, markBytes)
		if _, err := m.file.ReadAt(b, at); err != nil && !errors.Is(err, io.EOF) {
			return m, errors.Join(storageError("read "+m.name, err), m.file.Close())
		}
		w, version := decodeMark(b)
		if version > markVersion {
			return m, errors.Join(otherVersion(m.name, version, markVersion), m.file.Close())
		}
		if m.newest.before(w) {
			m.newest, m.next = w, markStride-at
		}
	}
	if err := m.file.Allocate(markStride + markBytes); err != nil {
		return m, errors.Join(storageError("allocate "+m.name, err), m.file.Close())
	}
	return m, nil
}

func (w watermark) before(x watermark) bool {
	return w.segment < x.segment || (w.segment == x.segment && w.sequence < x.sequence)
}

// raise writes and syncs the log position w, if it is later than the stored one. On a copy-on-write file system, even
// this overwrite can run out of space. raise ignores that error, because the stored position is still valid.
func (m *markFile) raise(w watermark) error {
	if !m.newest.before(w) {
		return nil
	}
	_, err := m.file.WriteAt(w.encode(), m.next)
	if errors.Is(err, vfs.ErrNoSpace) {
		return nil
	}
	if err != nil {
		return storageError("write "+m.name, err)
	}
	if err := m.file.SyncData(); err != nil {
		return storageError("sync "+m.name, err)
	}
	m.newest, m.next = w, markStride-m.next
	return nil
}

// encode returns the watermark in this layout:
//
//	0   magic     "JRAFTMRK"
//	8   version   uint32
//	12  crc       uint32  of all other bytes
//	16  zeros
//	24  segment   uint64
//	32  sequence  uint64  of the batch
func (w watermark) encode() []byte {
	b := make([]byte, markBytes)
	copy(b, markMagic)
	binary.LittleEndian.PutUint32(b[8:], markVersion)
	binary.LittleEndian.PutUint64(b[24:], w.segment)
	binary.LittleEndian.PutUint64(b[32:], w.sequence)
	binary.LittleEndian.PutUint32(b[12:], raft.Checksum(b))
	return b
}

// decodeMark returns the watermark in b and its format version, or zeros if b is not a valid watermark.
func decodeMark(b []byte) (w watermark, version uint32) {
	sum := binary.LittleEndian.Uint32(b[12:])
	binary.LittleEndian.PutUint32(b[12:], 0)
	if string(b[:8]) != markMagic || raft.Checksum(b) != sum {
		return watermark{}, 0
	}
	w = watermark{binary.LittleEndian.Uint64(b[24:]), binary.LittleEndian.Uint64(b[32:])}
	return w, binary.LittleEndian.Uint32(b[8:])
}

// checkMark detects that the end of the log was lost. It returns an error if the log ends before the position that the
// watermark file records as durable.
func (s *stream) checkMark() error {
	last, m := s.last(), s.mark.newest
	if last.number < m.segment {
		return s.missing(m.segment)
	}
	if s.sequence < m.sequence {
		return corrupt(last.name, s.end, fmt.Sprintf(
			"the log ends with batch %d, but batch %d was durable", s.sequence, m.sequence))
	}
	return nil
}

// raiseMark records in the WATERMARK file that the log is durable up to its current end.
func (s *stream) raiseMark() error {
	s.markMu.Lock()
	defer s.markMu.Unlock()
	return s.mark.raise(watermark{s.last().number, s.sequence})
}

// batchesPerBlock is an upper bound on the number of batches in a block of 4 KiB.
const batchesPerBlock = 4096 / batchHead

// raiseMarkIfIdle records in the WATERMARK file how far the log is durable, if little was written since the last call.
//
// Without this, recovery would mistake a corrupt last block for a torn write, and silently discard entries that were
// acknowledged long ago. A busy log skips the extra sync, because its last block has only recent writes.
func (s *stream) raiseMarkIfIdle() {
	p, durable := &s.preparer, s.durable.Load()
	written := durable - p.durableAtProbe
	p.durableAtProbe = durable
	if written > batchesPerBlock || durable == p.durableAtRaise {
		return
	}
	p.durableAtRaise = durable
	s.markMu.Lock()
	defer s.markMu.Unlock()
	if err := s.mark.raise(watermark{s.mark.newest.segment, durable}); err != nil {
		s.log.Warn("log store: raising the watermark failed; the log is intact, but check the disk",
			"error", err)
	}
}
