package vfs

import (
	"errors"
	"io"
	"unsafe"
)

// DirectFS is an [FS] that may support direct I/O, which bypasses the page cache.
//
// It is a separate interface for the sake of wrappers that embed an FS to intercept writes. If they inherited
// OpenDirect, direct writes would bypass them.
type DirectFS interface {
	// OpenDirect opens an existing file for direct writes, which are visible through the file's other handles. It
	// fails with errors.ErrUnsupported if the file system has no direct I/O, or does not overwrite in place.
	OpenDirect(name string) (DirectFile, error)
}

// UsedElsewhere reports whether the named file may have another hard link, or be open elsewhere. Overwriting such a
// file would change data that another program reads. The caller must have closed the file. The check needs the real
// file system with [DirectFS] support; otherwise the result is false.
func UsedElsewhere(files FS, name string) bool {
	f, ok := files.(interface{ usedElsewhere(name string) bool })
	return ok && f.usedElsewhere(name)
}

// DirectAlignment is the alignment of direct I/O, in files and in memory. It is a multiple of the sector size of nearly every
// disk. If a disk needs a different alignment, the first direct write fails with errors.ErrUnsupported.
const DirectAlignment = 4096

// MakeAligned returns memory whose address is a multiple of [DirectAlignment].
func MakeAligned(size int) []byte { return aligned(make([]byte, size+DirectAlignment))[:size:size] }

// aligned returns the part of b that begins at its first aligned address.
func aligned(b []byte) []byte { return b[-uintptr(unsafe.Pointer(&b[0]))%DirectAlignment:] }

// DirectFile is a file whose writes are durable when they return.
type DirectFile interface {
	io.Closer
	// BlockBytes returns the size of a block, which divides [DirectAlignment].
	BlockBytes() int64
	// WriteBlocks writes data at offset, padded with zeros to the given size. Offset and size must be multiples of the
	// block size. Data that needs no padding, and begins at an aligned address, is not copied.
	//
	// After errors.ErrUnsupported or ErrNoSpace, the caller may write the bytes through a [File] instead. Any other
	// error must be treated like a failed sync, and not retried.
	WriteBlocks(offset, size int64, data []byte) error
}

// rangeFile is a [File] on an operating system that has system calls for [Prefetch] and [Zero].
type rangeFile interface {
	prefetch(offset, size int64)
	zeroRange(offset, size int64) error
}

// Prefetch starts to read a range into the page cache, if the system can, and does not wait for it.
func Prefetch(f File, offset, size int64) {
	if r, ok := f.(rangeFile); ok {
		r.prefetch(offset, size)
	}
}

// zeros is the source buffer for filling files with zeros. It is never modified, so the operating system allocates no
// physical memory for it.
var zeros [512 << 10]byte

// WriteZeros writes zeros from one offset to another.
func WriteZeros(f File, from, to int64) error {
	for ; from < to; from += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(to-from, int64(len(zeros)))], from); err != nil {
			return err
		}
	}
	return nil
}

// WriteZerosDirectly writes zeros durably with direct I/O. Its errors are those of [DirectFile.WriteBlocks]. It fails
// with errors.ErrUnsupported if the range is not aligned to blocks, or if the file can't be opened for direct I/O.
func WriteZerosDirectly(files FS, name string, offset, size int64) error {
	direct, ok := files.(DirectFS)
	if !ok {
		return errors.ErrUnsupported
	}
	f, err := direct.OpenDirect(name)
	if err != nil {
		// Report any failure to open the file as ErrUnsupported, so that the caller falls back to ordinary writes.
		return errors.ErrUnsupported
	}
	// An error from Close can be ignored, because direct writes are durable when they return.
	defer func() { _ = f.Close() }()
	if block := f.BlockBytes(); offset%block != 0 || size%block != 0 {
		return errors.ErrUnsupported
	}
	return f.WriteBlocks(offset, size, nil)
}

// Zero is like [WriteZeros], but faster for a large range. If the system supports it, Zero marks most of the range as
// unwritten instead of writing it. The space stays allocated. The change is durable after Sync.
func Zero(f File, from, to int64) error {
	const unit = int64(len(zeros))
	if r, ok := f.(rangeFile); ok && to-from > 2*unit {
		aligned := from + unit - from%unit
		if err := r.zeroRange(aligned, to-aligned); err == nil {
			to = aligned
		} else if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, ErrNoSpace) {
			// This is a real I/O error. ErrUnsupported and ErrNoSpace instead fall through to WriteZeros, which works
			// on a full disk because it only overwrites.
			return err
		}
	}
	return WriteZeros(f, from, to)
}
