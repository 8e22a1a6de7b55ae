//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"math"
	"os"
	"syscall"
)

func free(dir string) (int64, error) {
	var s syscall.Statfs_t
	for {
		err := syscall.Statfs(dir, &s)
		if err == nil {
			return freeBytes(&s)
		}
		if err != syscall.EINTR {
			return 0, os.NewSyscallError("statfs", err)
		}
	}
}

// freeBytes returns the space that s reports as available.
func freeBytes(s *syscall.Statfs_t) (int64, error) {
	unit := blockBytes(s)
	if int64(s.Blocks) <= 0 || unit <= 0 { // ramfs, unlimited tmpfs and some FUSE file systems report no size
		return 0, errors.ErrUnsupported
	}
	blocks := max(int64(s.Bavail), 0) // negative on BSD while root uses its reserve
	if blocks > math.MaxInt64/unit {
		return math.MaxInt64, nil
	}
	return blocks * unit, nil
}
