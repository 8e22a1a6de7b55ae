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
