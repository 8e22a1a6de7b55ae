package vfs

import (
	"context"
	"log/slog"
	"os"
	"runtime"
)

// This file deals with copy-on-write file systems. The Raft log preallocates its files, so that it keeps working on a
// full disk. Copy-on-write defeats that, because even a write to preallocated space needs new blocks.

// CreateInPlace creates a file, and disables copy-on-write for it where that is possible; see [OverwriteInPlace].
func CreateInPlace(files FS, name string) (File, error) {
	f, err := files.Create(name)
	if o, ok := f.(osFile); ok {
		OverwriteInPlace(o.f)
	}
	return f, err
}

// FillHoles allocates the space of a preallocated file again, because a sparse copy, as by rsync -S, lacks that space. It
// changes no content. It reports whether the disk is too full. Other failures are ignored, because they only leave the holes.
func FillHoles(file File, size int64) (lacksRoom bool) {
	o, ok := file.(osFile)
	return ok && IsFull(allocate(o.f, size))
}

// FillHolesOf is like [FillHoles], for a file of the operating system. It returns the error, so that the caller can try
// again when the disk has room.
func FillHolesOf(f *os.File, size int64) error { return allocate(f, size) }

// WhyCopiedIn is like [WhyCopied], but takes a file name. It returns "" unless files is the operating system's [FS].
func WhyCopiedIn(files FS, name string) string {
	if _, ok := files.(osFS); !ok {
		return ""
	}
	f, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	return WhyCopied(f)
}

// WarnIfCopied warns the operator that the log's file is copied on write, and of the consequences. It does nothing if
// why, the result of [WhyCopied], is empty.
func WarnIfCopied(log *slog.Logger, name, why string) {
	if why == "" {
		return
	}
	level := slog.LevelWarn
	// Log only at level Info on macOS. Every Mac has a copy-on-write file system, and few Macs run production services.
	if runtime.GOOS == "darwin" {
		level = slog.LevelInfo
	}
	log.Log(context.Background(), level, "log store: every write needs new disk space here, so on "+
		"a full disk this member can't vote or take part in a membership change, and may not start. "+
		"Reserve space for it, or use ext4 or XFS", "file", name, "cause", why)
}
