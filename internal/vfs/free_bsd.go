//go:build darwin || freebsd

package vfs

import "syscall"

// blockBytes returns the unit of the block counts in s.
func blockBytes(s *syscall.Statfs_t) int64 { return int64(s.Bsize) }
