//go:build !unix

package datadir

import "io/fs"

func isSameDevice(_, _ fs.FileInfo) bool { return true }
