package main

import (
	"bytes"
	"testing"

	"github.com/jraft-go/jraft/internal/vfs"
)

// skipSyncs makes the files below dir cheap to write, for a test that cuts no power.
func skipSyncs(t *testing.T, dir string) { t.Cleanup(vfs.Attach(dir, lazyDisk{})) }

type lazyDisk struct{}

func (lazyDisk) Free() int64                        { return 100 << 30 }
func (lazyDisk) Wrap(_ string, f vfs.File) vfs.File { return lazyFile{f} }

type lazyFile struct{ vfs.File }

// WriteAt skips the zeros with which the log fills a new segment, because an allocated file reads as zeros anyway.
func (f lazyFile) WriteAt(p []byte, at int64) (int, error) {
	if len(p) >= 256<<10 && bytes.Count(p, []byte{0}) == len(p) {
		return len(p), f.Allocate(at + int64(len(p)))
	}
	return f.File.WriteAt(p, at)
}

func (f lazyFile) Allocate(size int64) error {
	now, err := f.Size()
	if err != nil || now >= size {
		return err
	}
	return f.Truncate(size)
}

func (lazyFile) Sync() error                { return nil }
func (lazyFile) SyncData() error            { return nil }
func (lazyFile) WriteBack(_, _ int64) error { return nil }
