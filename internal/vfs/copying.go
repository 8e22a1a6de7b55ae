package vfs

import (
	"context"
	"log/slog"
	"os"
	"runtime"
)

// A log works on a full disk because it has allocated its space before. That is of no use where
// blocks are copied on write: each append then needs new ones.

// CreateInPlace is files.Create for a file whose blocks are written more than once; see
// [OverwriteInPlace].
func CreateInPlace(files FS, name string) (File, error) {
	f, err := files.Create(name)
	if o, ok := f.(osFile); ok {
		OverwriteInPlace(o.f)
	}
	return f, err
}

// WhyCopiedIn is [WhyCopied] for a name. Only the operating system's [FS] can tell.
func WhyCopiedIn(files FS, name string) string {
	if _, ok := files.(osFS); !ok {
		return ""
	}
	f, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // nothing was written
	return WhyCopied(f)
}

// WarnIfCopied tells the operator what it means for a log that its file is copied on write, unless
// why is empty.
func WarnIfCopied(log *slog.Logger, name, why string) {
	if why == "" {
		return
	}
	level := slog.LevelWarn
	if runtime.GOOS == "darwin" { // it holds for every Mac, and few of them run a service
		level = slog.LevelInfo
	}
	log.Log(context.Background(), level, "log store: every write needs new disk space here, so on "+
		"a full disk this member can't vote or take part in a membership change, and may not start. "+
		"Reserve space for it, or use ext4 or XFS", "file", name, "cause", why)
}
