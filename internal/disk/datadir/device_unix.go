//go:build unix

package datadir

import (
	"io/fs"
	"syscall"
)

func isSameDevice(a, b fs.FileInfo) bool {
	return a.Sys().(*syscall.Stat_t).Dev == b.Sys().(*syscall.Stat_t).Dev
}
