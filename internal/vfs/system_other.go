//go:build !linux && !darwin && !freebsd

package vfs

import "os"

// OverwriteInPlace does nothing on this system.
func OverwriteInPlace(*os.File) {}

// WhyCopied returns "", because copy-on-write is not detected on this system.
func WhyCopied(*os.File) string { return "" }
