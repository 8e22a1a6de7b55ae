//go:build darwin || freebsd

package vfs

import (
	"os"
	"syscall"
)

// OverwriteInPlace does nothing: no file system here lets a file choose.
func OverwriteInPlace(*os.File) {}

// WhyCopied returns why writing a file's blocks again needs new space. It is empty if no reason is
// known.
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
