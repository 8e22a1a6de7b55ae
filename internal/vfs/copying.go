package vfs

import (
	"context"
	"log/slog"
	"os"
	"runtime"
)

// A log keeps working on a full disk because it preallocates its space. That does not help on a copy-on-write file
// system, where every append needs new blocks.

// CreateInPlace is like files.Create, for a file whose blocks will be overwritten; see [OverwriteInPlace].
func CreateInPlace(files FS, name string) (File, error) {
	f, err := files.Create(name)
	if o, ok := f.(osFile); ok {
		OverwriteInPlace(o.f)
	}
	return f, err
}

// WhyCopiedIn is like [WhyCopied], but takes a file name. It returns "" unless files is the operating system's [FS].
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

// WarnIfCopied warns the operator that the log's file is copied on write, and of the consequences. It does nothing if
// why, the result of [WhyCopied], is empty.
func WarnIfCopied(log *slog.Logger, name, why string) {
	if why == "" {
		return
	}
	level := slog.LevelWarn
	if runtime.GOOS == "darwin" { // don't warn: this affects every Mac, and few Macs run a service
		level = slog.LevelInfo
	}
	log.Log(context.Background(), level, "log store: every write needs new disk space here, so on "+
		"a full disk this member can't vote or take part in a membership change, and may not start. "+
		"Reserve space for it, or use ext4 or XFS", "file", name, "cause", why)
}
