package pebblestate

import (
	"errors"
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
	// Warming is wasted if the state is much larger than the memory, so a token bucket limits the time spent on reading.
	// The bucket starts full, has a capacity of warmBurst, and gains one second every warmShare seconds.
	warmShare = 32
	warmBurst = 8 * time.Second
	// minWarmReadCost is the least time that a read takes from the bucket. On a fast disk, warming thus evicts at most 1 GiB
	// of the page cache in a burst, and then 4 MiB a second.
	minWarmReadCost = 2 * time.Millisecond
	// missesBeforeWarming is how many reads of a table must miss the page cache before the table is warmed. Opening a table and
	// looking up one key take fewer reads, so idle tables stay cold.
	missesBeforeWarming = 16
)

// warmer reads tables into the page cache, one at a time. The stores of a Host share a warmer, as they share the disk.
type warmer struct {
	// busy is set while a goroutine owns the other fields.
	busy   atomic.Bool
	buffer []byte
	// repaidAt is when the whole of warmBurst is available again.
	repaidAt time.Time
}

// start reads a table in the background, unless another table is being read, or the time for warming is used up.
func (w *warmer) start(f *lookupFile) {
	if w.busy.Swap(true) {
		return
	}
	begun := time.Now()
	debt := max(w.repaidAt.Sub(begun), 0)
	if debt >= warmBurst*warmShare {
		w.busy.Store(false)
		return
	}
	f.warming.Go(func() {
		defer w.busy.Store(false)
		// A read that has hung for an hour must not turn warming off for a day.
		w.repaidAt = begun.Add(debt + min(w.read(f), warmBurst)*warmShare)
		f.misses.Store(0)
	})
}

// read reads a table for at most warmBurst, and returns the time to charge for that.
func (w *warmer) read(f *lookupFile) (cost time.Duration) {
	if w.buffer == nil {
		w.buffer = make([]byte, warmReadBytes)
	}
	var err error
	for offset := int64(0); err == nil && cost < warmBurst; offset += warmReadBytes {
		begun := time.Now()
		_, err = f.File.ReadAt(w.buffer, offset)
		cost += max(time.Since(begun), minWarmReadCost)
	}
	// Each attempt at a bad sector may stall the disk. If Pebble needs that sector, its own read reports the error.
	if err != nil && !errors.Is(err, io.EOF) {
		f.neverWarm.Store(true)
	}
	return cost
}

// lookupFile is a table in the operating system's file system, which Pebble has opened for random reads. It offers itself
// to the warmer when those reads keep missing the page cache.
type lookupFile struct {
	vfs.File
	warmer  *warmer
	warming sync.WaitGroup
	// misses counts the reads that have missed the page cache since the table was last warmed.
	misses atomic.Int64
	// neverWarm is set if the file system can't report misses, or if warming has failed.
	neverWarm atomic.Bool
}

func (f *lookupFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.neverWarm.Load() {
		return f.File.ReadAt(p, offset)
	}
	n, supported := readCached(f.Fd(), p, offset)
	switch {
	case !supported:
		f.neverWarm.Store(true)
	case n == len(p):
		return n, nil
	case f.misses.Add(1) >= missesBeforeWarming:
		f.warmer.start(f)
	}
	return f.File.ReadAt(p, offset)
}

// Close waits for at most one read of the warmer, whose next read fails.
func (f *lookupFile) Close() error {
	defer f.warming.Wait()
	return f.File.Close()
}
