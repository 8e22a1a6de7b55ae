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

// FillHoles allocates the first size bytes of a preallocated file again, because a sparse copy, as by rsync -S, lacks that
// space. It changes no content. It allocates nothing if the holes need more than half of the free space, because a snapshot
// needs room too, and ext4 keeps what a failed attempt has taken.
//
// FillHoles reports whether the caller should try again when the disk has more room. Other failures are ignored, because they
// only leave the holes.
func FillHoles(file File, size int64) (lacksRoom bool) {
	o, ok := file.(osFile)
	return ok && fillHoles(o.f, size)
}

// FillHolesOf is like [FillHoles], for a file of the operating system.
func FillHolesOf(f *os.File, size int64) (lacksRoom bool) { return fillHoles(f, size) }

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
