package main

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	readDelay = time.Millisecond
	// cachedBlocks is the size of the modelled page cache.
	cachedBlocks = 2000
)

// slowDisk models a network disk below a page cache that is much smaller than the state. It delays the reads of pebble's
// tables, and serves any number of them at once.
type slowDisk struct {
	vfs.FS
	isSlow atomic.Bool

	mu sync.Mutex
	// cached holds the elements of recent, which is a ring whose oldest element is at next.
	cached map[block]bool
	recent [cachedBlocks]block
	next   int
}

type block struct {
	file   *slowFile
	offset int64
}

func (d *slowDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return &slowFile{File: f, disk: d}, nil
}

// fetch waits for a block, unless it is cached.
func (d *slowDisk) fetch(b block) {
	d.mu.Lock()
	cached := d.cached[b]
	d.mu.Unlock()
	if cached {
		return
	}
	<-time.After(readDelay)
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.cached, d.recent[d.next])
	d.cached[b], d.recent[d.next] = true, b
	d.next = (d.next + 1) % cachedBlocks
}

type slowFile struct {
	vfs.File
	disk *slowDisk
	// end is where the last read has ended.
	end atomic.Int64
}

// ReadAt does not delay a read that continues the last one, because the kernel would have read ahead.
func (f *slowFile) ReadAt(b []byte, offset int64) (int, error) {
	if f.end.Swap(offset+int64(len(b))) != offset && f.disk.isSlow.Load() {
		f.disk.fetch(block{f, offset})
	}
	return f.File.ReadAt(b, offset)
}
