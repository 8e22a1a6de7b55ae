package vfs

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func syncData(f *os.File) error { return call(f, "fdatasync", syscall.Fdatasync) }

// writeBack fails with errors.ErrUnsupported where the system call is missing.
func writeBack(f *os.File, offset, size int64) error {
	const start, wait = unix.SYNC_FILE_RANGE_WRITE, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT
	err := syncRange(f, offset, size, start)
	if before := min(offset, size); before > 0 && err == nil {
		err = syncRange(f, offset-before, before, wait)
	}
	return err
}

func syncRange(f *os.File, offset, size int64, flags int) error {
	return call(f, "sync_file_range", func(fd int) error {
		return unix.SyncFileRange(fd, offset, size, flags)
	})
}

func allocate(f *os.File, size int64) error {
	return call(f, "fallocate", func(fd int) error { return syscall.Fallocate(fd, 0, 0, size) })
}

func fillHoles(f *os.File, size int64) (lacksRoom bool) {
	var missing, free int64
	err := call(f, "fstat", func(fd int) (err error) {
		var disk syscall.Statfs_t
		if err = syscall.Fstatfs(fd, &disk); err != nil {
			return err
		}
		if free, err = freeBytes(&disk); err != nil {
			return err
		}
		missing, err = holeBytes(fd, size)
		return err
	})
	return (err == nil && missing > free/2) || IsFull(allocate(f, size))
}

// holeBytes returns how many of the first size bytes of a file have no disk space. It counts the file's blocks, because
// SEEK_HOLE also reports space that is allocated but was never written.
func holeBytes(fd int, size int64) (int64, error) {
	var file syscall.Stat_t
	err := syscall.Fstat(fd, &file)
	end := size
	if err == nil && size < file.Size {
		// The data that follows has blocks too.
		end, err = syscall.Seek(fd, size, unix.SEEK_HOLE)
	}
	return min(end-file.Blocks*512, size), err
}

// call makes a system call on a file, and repeats it if a signal interrupts it.
func call(f *os.File, name string, do func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) {
		for {
			failed = do(int(fd))
			if failed != syscall.EINTR {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return os.NewSyscallError(name, failed)
}
