//go:build darwin || freebsd

package vfs

import (
	"os"
	"syscall"
)

// OverwriteInPlace does nothing, because no file system of macOS or FreeBSD lets a file opt out of copy-on-write.
func OverwriteInPlace(*os.File) {}

// WhyCopied returns the reason why overwriting f needs new disk space, or "" if no reason is known.
func WhyCopied(f *os.File) string {
	var s syscall.Statfs_t
	if syscall.Statfs(f.Name(), &s) != nil {
		return ""
	}
	var name []byte
	for i := 0; i < len(s.Fstypename) && s.Fstypename[i] != 0; i++ {
		name = append(name, byte(s.Fstypename[i]))
	}
	if string(name) == "apfs" || string(name) == "zfs" {
		return "the file system copies on write"
	}
	return ""
}
