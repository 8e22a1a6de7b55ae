//go:build !linux && !darwin && !freebsd

package vfs

import "os"

// OverwriteInPlace does nothing on this system.
func OverwriteInPlace(*os.File) {}

// WhyCopied knows no reason why writing a file's blocks again would need new space.
func WhyCopied(*os.File) string { return "" }
