package vfs

import (
	"cmp"
	"syscall"
)

// blockBytes returns the unit of the counts in s. Bsize is only the best size for a transfer, which
// is 1 MiB on virtiofs.
func blockBytes(s *syscall.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
