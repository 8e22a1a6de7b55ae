package pebblestate

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file warms a cold page cache. Pebble turns off the kernel's readahead for lookups, so each lookup brings only one
// block into memory. But a network volume limits operations more tightly than bytes, and delivers a table many times faster
// in large reads.

const (
	// warmReadBytes is the size of each read. A write to the log queues behind at most one such read.
	warmReadBytes = 256 << 10
	// Warming is in vain if the state is much larger than the memory. So it may take only one part in warmShare of the time.
	// Unused time is saved up to warmBurst, which is also available at the start.
	warmShare = 32
	warmBurst = 8 * time.Second
)

// warmer reads tables into the page cache, one at a time. The stores of a Host share a warmer, as they share the disk.
type warmer struct {
	// busy is set while a goroutine owns the other fields.
	busy   atomic.Bool
	buffer []byte
	// repaidAt is when the whole of warmBurst is available again.
	repaidAt time.Time
}

// start reads a table in a goroutine of the group, unless another table is being read, or the time for warming is used up.
func (w *warmer) start(table io.ReaderAt, group *sync.WaitGroup) {
	if w.busy.Swap(true) {
		return
	}
	begun := time.Now()
	debt := max(w.repaidAt.Sub(begun), 0)
	if debt >= warmBurst*warmShare {
		w.busy.Store(false)
		return
	}
	group.Go(func() {
		defer w.busy.Store(false)
		w.read(table)
		// A read that has hung for an hour must not turn warming off for a day.
		w.repaidAt = begun.Add(debt + min(time.Since(begun), warmBurst)*warmShare)
	})
}

// read ends at the first error. That error matters only in a block that Pebble needs, and Pebble's own read then reports it.
func (w *warmer) read(table io.ReaderAt) {
	if w.buffer == nil {
		w.buffer = make([]byte, warmReadBytes)
	}
	for offset := int64(0); ; offset += warmReadBytes {
		if _, err := table.ReadAt(w.buffer, offset); err != nil {
			return
		}
	}
}

// lookupFile is a table in the operating system's file system, which Pebble has opened for random reads. A read that misses
// the page cache offers the table to the warmer.
type lookupFile struct {
	vfs.File
	warmer  *warmer
	warming sync.WaitGroup
}

func (f *lookupFile) ReadAt(p []byte, offset int64) (int, error) {
	n, supported := readCached(f.Fd(), p, offset)
	if n == len(p) {
		return n, nil
	}
	if supported {
		f.warmer.start(f.File, &f.warming)
	}
	return f.File.ReadAt(p, offset)
}

// Close waits for at most one read of the warmer, whose next read fails.
func (f *lookupFile) Close() error {
	defer f.warming.Wait()
	return f.File.Close()
}
