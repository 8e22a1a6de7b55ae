//go:build linux

package main

import (
	"context"
	"log"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// burst is how much unused capacity an idle volume saves up.
const burst = 50 * time.Millisecond

// queue schedules the operations of a volume in the order of their arrival. Their latencies overlap.
type queue struct {
	limits testbed.VolumeLimits
	// opsFreeAt and bytesFreeAt are the times at which each limit has admitted all earlier operations.
	opsFreeAt, bytesFreeAt time.Time
}

// schedule returns the duration of an operation that arrives now.
func (q *queue) schedule(now time.Time, bytes int) time.Duration {
	reserve := func(freeAt *time.Time, cost time.Duration) time.Duration {
		wait := max(freeAt.Sub(now), -burst) + cost
		*freeAt = now.Add(wait)
		return wait
	}
	return q.limits.Latency + max(0,
		reserve(&q.opsFreeAt, time.Second/time.Duration(q.limits.IOPS)),
		reserve(&q.bytesFreeAt, time.Duration(bytes)*time.Second/(1<<20)/time.Duration(q.limits.MiB)))
}

// device is the file behind a volume's loop device.
type device struct {
	fs.Inode
	data []byte

	mu    sync.Mutex
	queue queue
}

func (d *device) wait(bytes int) {
	d.mu.Lock()
	left := syscall.NsecToTimespec(int64(d.queue.schedule(time.Now(), bytes)))
	d.mu.Unlock()
	// time.Sleep would round up to a millisecond.
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}

// followLimits keeps the device's limits equal to those in the file beside its mount point.
func (d *device) followLimits(ctx context.Context, mount string) {
	for failures := 0; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		limits, err := testbed.ReadLimits(mount)
		if err != nil {
			// A single failure may only mean that the file is being written.
			failures++
			if failures == 2 {
				log.Printf("the volume %s keeps its limits: %v", mount, err)
			}
			continue
		}
		failures = 0
		d.mu.Lock()
		d.queue.limits = limits
		d.mu.Unlock()
	}
}

// Getattr implements fs.NodeGetattrer.
func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, uint64(len(d.data))
	return 0
}

// Open implements fs.NodeOpener.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, 0
}

// Read implements fs.NodeReader.
func (d *device) Read(_ context.Context, _ fs.FileHandle, b []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	d.wait(len(b))
	rest := d.data[min(at, int64(len(d.data))):]
	return fuse.ReadResultData(rest[:min(len(b), len(rest))]), 0
}

// Write implements fs.NodeWriter.
func (d *device) Write(_ context.Context, _ fs.FileHandle, b []byte, at int64) (uint32, syscall.Errno) {
	if at >= int64(len(d.data)) {
		return 0, syscall.ENOSPC
	}
	d.wait(len(b))
	return uint32(copy(d.data[at:], b)), 0
}

// Fsync implements fs.NodeFsyncer.
func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }
