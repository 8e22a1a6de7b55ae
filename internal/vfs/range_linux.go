//go:build !arm

package vfs

import "syscall"

func syncFileRange(fd int, offset, size int64, flags int) error {
	return syscall.SyncFileRange(fd, offset, size, flags)
}
