//go:build amd64 || arm64

package vfs

import (
	"errors"
	"math/bits"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// OpenDirect supports only ext4 and XFS, including under a container's overlay. Copy-on-write file systems gain
// nothing from overwrites, and network file systems have their own caching rules.
func (osFS) OpenDirect(name string) (DirectFile, error) {
	if diskOf(name) != nil {
		return nil, errors.ErrUnsupported // the test's disk would not see direct writes
	}
	f, err := os.OpenFile(name, os.O_WRONLY|syscall.O_DIRECT|syscall.O_DSYNC, 0)
	if err != nil {
		return nil, wrapDirectError(err)
	}
	kind := fsTypeOf(f)
	if kind == ext4 || kind == xfs || (kind == overlay && !onBtrfs(f) && WhyCopied(f) == "") {
		return osDirect{f}, nil
	}
	_ = f.Close()
	return nil, errors.ErrUnsupported
}

// usedElsewhere checks for other hard links, and then requests a write lease (F_SETLEASE), which the kernel refuses
// with EAGAIN while the file is open elsewhere. On a file system without leases, only hard links are detected.
func (osFS) usedElsewhere(name string) bool {
	fd, err := syscall.Open(name, syscall.O_RDWR|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	if err != nil {
		return true
	}
	defer func() { _ = syscall.Close(fd) }()
	var stat syscall.Stat_t
	if syscall.Fstat(fd, &stat) != nil || stat.Nlink != 1 {
		return true
	}
	if err := setLease(fd, syscall.F_WRLCK); err != nil {
		return errors.Is(err, syscall.EAGAIN)
	}
	return setLease(fd, syscall.F_UNLCK) != nil
}

func wrapDirectError(err error) error {
	if errors.Is(err, syscall.EINVAL) {
		return errors.ErrUnsupported
	}
	return wrapFileError(err)
}

type osDirect struct{ f *os.File }

func (d osDirect) Close() error { return wrapFileError(d.f.Close()) }

func (osDirect) BlockBytes() int64 { return DirectAlignment }

// blockBuffers pools aligned buffers for padded writes, so that an idle log keeps no memory for its zeros.
var blockBuffers = sync.Pool{New: func() any { return new([]byte) }}

// zeroBlocks is the source buffer for writing zeros with direct I/O, with an extra block for alignment. It is never
// modified, so the operating system allocates no physical memory for it.
var zeroBlocks [len(zeros) + DirectAlignment]byte

func (d osDirect) WriteBlocks(offset, size int64, data []byte) error {
	if len(data) == 0 && size <= int64(len(zeros)) {
		return d.write(aligned(zeroBlocks[:])[:size], offset)
	}
	if int64(len(data)) == size && len(aligned(data)) == len(data) {
		return d.write(data, offset)
	}
	buffer := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buffer)
	if int64(len(*buffer)) < size {
		*buffer = MakeAligned(1 << bits.Len64(uint64(size-1)))
	}
	b := (*buffer)[:size]
	clear(b[copy(b, data):])
	return d.write(b, offset)
}

func (d osDirect) write(b []byte, offset int64) error {
	if _, err := d.f.WriteAt(b, offset); err != nil {
		return wrapDirectError(err)
	}
	return nil
}

func (o osFile) prefetch(offset, size int64) {
	// This is only a hint. The later read reports any error.
	_ = call(o.f, "fadvise", func(fd int) error { return unix.Fadvise(fd, offset, size, unix.FADV_WILLNEED) })
}

// zeroRange zeroes a range of the file with fallocate, but only on ext4. XFS would free the range and then allocate it
// again, so on a full disk another program could take the space in between.
func (o osFile) zeroRange(offset, size int64) error {
	if fsTypeOf(o.f) != ext4 {
		return errors.ErrUnsupported
	}
	const mode = 0x10 // FALLOC_FL_ZERO_RANGE
	return wrapFileError(call(o.f, "fallocate", func(fd int) error {
		return syscall.Fallocate(fd, mode, offset, size)
	}))
}
