package vfs

import (
	"cmp"
	"syscall"
)

// blockBytes returns the unit of the block counts in s. That is Frsize: Bsize is only the preferred transfer size,
// which is 1 MiB on virtiofs.
func blockBytes(s *syscall.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
