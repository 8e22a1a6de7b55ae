package vfs

import (
	"errors"
	"io"
)

// DirectFS is an [FS] that may support direct I/O, which bypasses the page cache. OpenDirect is not a method of FS,
// because a wrapper that embeds an FS to observe writes would inherit it, and miss the direct writes.
type DirectFS interface {
	// OpenDirect opens an existing file for direct writes, which are visible through the file's other handles. It
	// fails with errors.ErrUnsupported if the file system has no direct I/O, or does not overwrite in place.
	OpenDirect(name string) (DirectFile, error)
}

// UsedElsewhere reports whether a file that the caller has closed may have another hard link or be open elsewhere.
// Overwriting such a file would change data that another program reads. It returns false unless files is the
// operating system's [DirectFS].
func UsedElsewhere(files FS, name string) bool {
	f, ok := files.(interface{ usedElsewhere(name string) bool })
	return ok && f.usedElsewhere(name)
}

// DirectFile is a file whose writes are durable when they return.
type DirectFile interface {
	io.Closer
	// BlockBytes returns the size of a block.
	BlockBytes() int64
	// WriteBlocks writes size bytes at offset: first head, then data, then zeros. Offset and size must be multiples
	// of the block size. After errors.ErrUnsupported or ErrNoSpace, the caller may write the bytes through a [File]
	// instead. Any other error must be treated like a failed sync, and not retried.
	WriteBlocks(offset, size int64, head, data []byte) error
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

// zeros is never written, so it occupies no physical memory.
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
		// Whatever the cause, such as a lack of file descriptors, let the caller fall back to ordinary writes.
		return errors.ErrUnsupported
	}
	defer func() { _ = f.Close() }() // direct writes are already durable
	if block := f.BlockBytes(); offset%block != 0 || size%block != 0 {
		return errors.ErrUnsupported
	}
	return f.WriteBlocks(offset, size, nil, nil)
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
			// Return only unexpected errors. On a full disk, fall back to WriteZeros, because overwriting needs no new
			// space.
			return err
		}
	}
	return WriteZeros(f, from, to)
}
