package vfs

import (
	"errors"
	"io"
)

// DirectFS is an [FS] that may be able to write past the page cache. A type that embeds an FS to
// watch its writes does not inherit this, so no write escapes it.
type DirectFS interface {
	// OpenDirect opens an existing file for direct writes, which its other handles see. The error is
	// errors.ErrUnsupported on a file system that has none, or that does not overwrite in place.
	OpenDirect(name string) (DirectFile, error)
}

// UsedElsewhere reports whether a file, which the caller has closed, may have another name or be
// open. To overwrite it would then change what somebody else reads. Only the operating system's
// [DirectFS] can tell.
func UsedElsewhere(files FS, name string) bool {
	f, ok := files.(interface{ usedElsewhere(name string) bool })
	return ok && f.usedElsewhere(name)
}

// DirectFile is a file whose writes are durable when they return.
type DirectFile interface {
	io.Closer
	// BlockBytes returns the size of a block.
	BlockBytes() int64
	// WriteBlocks writes size bytes at an offset: head, data, and zeros for the rest. Offset and size
	// are multiples of a block. After errors.ErrUnsupported or ErrNoSpace the bytes can be written
	// through a [File]. Any other error is as final as that of a sync.
	WriteBlocks(offset, size int64, head, data []byte) error
}

// rangeFile is a [File] of a system that has calls for [Prefetch] and [Zero].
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

// zeros is only read, so it takes no memory of its own.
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

// WriteZerosDirectly writes zeros durably, past the page cache. Its errors are those of
// [DirectFile.WriteBlocks]. It is unsupported if the range is not made of whole blocks, or if the
// file can't be opened for it.
func WriteZerosDirectly(files FS, name string, offset, size int64) error {
	direct, ok := files.(DirectFS)
	if !ok {
		return errors.ErrUnsupported
	}
	f, err := direct.OpenDirect(name)
	if err != nil {
		return errors.ErrUnsupported // for instance for lack of a file descriptor
	}
	defer func() { _ = f.Close() }() // all that it has written is durable
	if block := f.BlockBytes(); offset%block != 0 || size%block != 0 {
		return errors.ErrUnsupported
	}
	return f.WriteBlocks(offset, size, nil, nil)
}

// Zero is like [WriteZeros], but where the system can, it only marks most of a large range as
// unwritten. The space stays allocated. It is durable after Sync.
func Zero(f File, from, to int64) error {
	const unit = int64(len(zeros))
	if r, ok := f.(rangeFile); ok && to-from > 2*unit {
		aligned := from + unit - from%unit
		if err := r.zeroRange(aligned, to-aligned); err == nil {
			to = aligned
		} else if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, ErrNoSpace) {
			return err // to mark a range may take space, unlike overwriting it
		}
	}
	return WriteZeros(f, from, to)
}
