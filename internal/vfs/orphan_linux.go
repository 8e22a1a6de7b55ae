package vfs

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Orphaned implements Orphanable. It requests a write lease (F_SETLEASE), which the kernel grants only if nobody else
// has the file open or mapped. It trusts the lease only on known file systems. On overlayfs, for example, a memory
// mapping refers to the underlying file, and would go unnoticed.
func (o osFile) Orphaned() (sole bool) {
	if kind := fsTypeOf(o.f); kind != ext4 && kind != xfs && kind != btrfs && kind != tmpfs {
		return false
	}
	err := call(o.f, "fstat", func(fd int) error {
		var stat syscall.Stat_t
		err := syscall.Fstat(fd, &stat)
		sole = err == nil && stat.Nlink == 0 &&
			setLease(fd, syscall.F_WRLCK) == nil && setLease(fd, syscall.F_UNLCK) == nil
		return err
	})
	return err == nil && sole
}

func setLease(fd, kind int) error {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, kind)
	return err
}
