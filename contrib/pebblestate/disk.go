package pebblestate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/jraft-go/jraft/raft"
)

// roomRetryInterval is how often a write tries again while the disk is full.
const roomRetryInterval = 250 * time.Millisecond

var errClosed = errors.New("the store is closed")

// disk decides what a fault of the disk does to a store. It is also the file system that Pebble sees; see fs.go.
//
// Pebble exits, panics or spins if a write fails, so only compactions ever see such an error. Other writes wait while
// the disk is full. Any other fault stops the store, which to the files is a power cut: no later write reaches them.
// Pebble's goroutines block in their next write, so that they never use a file that was not written. Close releases
// them, and their writes then pretend to succeed. Closing a healthy store is the same power cut.
//
// The store's methods never wait inside Pebble for a write. They wait on channels, beside the channel stopped.
type disk struct {
	// FS is the real file system.
	vfs.FS
	dir string
	// isCopy is set for a store with kv.Options.CopyOf. Damage then fails only the read that meets it.
	isCopy bool
	// ctx ends the waits for room.
	ctx    context.Context
	logger *slog.Logger
	// onFull is kv.Options.Full, and may be nil.
	onFull func()
	// warmer belongs to the store's resources. It is set before any table is opened.
	warmer *warmer

	// stopped is closed when the store has failed or begins to close. From then on, stopErr holds the reason.
	stopped chan struct{}
	stopErr atomic.Pointer[error]
	// closing is closed when the store begins to close.
	closing chan struct{}
	// waitingForRoom counts the writes that wait for room.
	waitingForRoom atomic.Int32
	// compactionLacksRoom is set from when a compaction has met a full disk until a compaction succeeds.
	compactionLacksRoom atomic.Bool

	// isCreating is set while Pebble creates a database, and hasCreatedFile once Pebble has created any file.
	isCreating, hasCreatedFile atomic.Bool

	fullWarnings, otherWarnings limiter

	manifests manifests
	// removals is held to remove a file, and to keep files from being removed.
	removals sync.Mutex

	mu sync.Mutex
	// onFailure is nil until OpenStore has succeeded.
	onFailure func(error)
	// accessErr is the last error that wraps errAccess.
	accessErr error
}

func newDisk(ctx context.Context, fs vfs.FS, dir string, logger *slog.Logger) *disk {
	return &disk{FS: fs, dir: dir, ctx: ctx, logger: logger, stopped: make(chan struct{}), closing: make(chan struct{})}
}

func (d *disk) path(name string) string { return d.PathJoin(d.dir, name) }

// err returns why the store has stopped, or nil.
func (d *disk) err() error {
	if err := d.stopErr.Load(); err != nil {
		return *err
	}
	return nil
}

// start ends the opening of the store, unless the store has failed. Later failures are reported to onFailure.
func (d *disk) start(onFailure func(error)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.err(); err != nil {
		return err
	}
	d.onFailure = onFailure
	return nil
}

// stop stops the store, and returns the first reason for that.
func (d *disk) stop(err error) error {
	d.mu.Lock()
	isFirst := d.stopErr.CompareAndSwap(nil, &err)
	onFailure := d.onFailure
	d.mu.Unlock()
	if isFirst {
		if onFailure != nil && err != errClosed {
			onFailure(err)
		}
		close(d.stopped)
	}
	return d.err()
}

// beginClose stops the store, and releases Pebble's goroutines.
func (d *disk) beginClose() {
	_ = d.stop(errClosed)
	close(d.closing)
}

// sleep reports whether the store is still running after the duration.
func (d *disk) sleep(duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-d.stopped:
		return false
	}
}

// write runs an operation that changes the disk, again and again while the disk is full. Any other error stops the
// store. It returns an error only if the store has stopped.
func (d *disk) write(op func() error) error {
	return d.writeOnce(func() error { return d.retryWhileFull(op) })
}

// writeOnce is like write, for an operation that must not be repeated. A second sync may succeed although the first
// has dropped the data. Only an operation that has failed to open its file is repeated.
func (d *disk) writeOnce(op func() error) error {
	if err := d.err(); err != nil {
		return err
	}
	if err := d.retryWithoutDescriptors(op); err != nil {
		return d.stop(fmt.Errorf("writing the state in %s: %w", d.dir, err))
	}
	return nil
}

func (d *disk) retryWhileFull(op func() error) error {
	err := op()
	if !isFull(err) {
		return err
	}
	d.waitingForRoom.Add(1)
	defer d.waitingForRoom.Add(-1)
	if d.onFull != nil {
		d.onFull()
	}
	if d.fullWarnings.allow() {
		d.logger.Warn("the disk is full, so writes of the state wait; free some space", "err", err)
	}
	for isFull(err) {
		select {
		case <-time.After(roomRetryInterval):
			err = op()
		case <-d.stopped:
			return err
		case <-d.ctx.Done():
			return fmt.Errorf("stopped waiting for room (%w): %w", context.Cause(d.ctx), err)
		}
	}
	return err
}

// hide takes the result of write or writeOnce, so that Pebble never sees an error. After an error, hide blocks Pebble's
// goroutine until the store closes, because Pebble would otherwise go on as if the write had succeeded. While the store
// is being opened, hide returns at once: Pebble then runs on the goroutine that has to close the store.
func (d *disk) hide(err error) {
	if err != nil && d.isOpen() {
		<-d.closing
	}
}

// isOpen reports whether OpenStore has succeeded.
func (d *disk) isOpen() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.onFailure != nil
}

// errAccess marks an error that says nothing about the content of the files, such as a lack of permission or of file
// descriptors.
var errAccess = errors.New("can't access the state")

// errUnreadable marks a read that the operating system has failed.
var errUnreadable = errors.New("can't read the state")

// checkAccess classifies the error of an operation that opens or lists files.
func (d *disk) checkAccess(err error) error {
	switch {
	case err == nil || isNotExist(err):
		return err
	case isMediumError(err):
		return d.checkRead(err)
	}
	err = fmt.Errorf("%w in %s: %w", errAccess, d.dir, err)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.accessErr = err
	return err
}

// checkRead classifies the error of a read from an open file.
func (d *disk) checkRead(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return d.suspect(fmt.Errorf("%w in %s, which the next start will verify: %w", errUnreadable, d.dir, err))
}

// checkPebble classifies an error that Pebble has met while reading. Unless the file system has caused the error, the
// content of the files has.
func (d *disk) checkPebble(err error) error {
	if stopErr := d.err(); stopErr != nil {
		return stopErr
	}
	if err == nil || errors.Is(err, errAccess) {
		return err
	}
	return d.suspect(d.corrupt(err))
}

func (d *disk) corrupt(err error) error {
	return fmt.Errorf("%w in %s: %w", raft.ErrCorrupt, d.dir, err)
}

// suspect stops the store, and makes the next OpenStore verify it. In a copy, it only returns err.
func (d *disk) suspect(err error) error {
	// Once the store has stopped, Pebble may miss the files that it believes it has written.
	if stopErr := d.err(); stopErr != nil {
		return stopErr
	}
	if d.isCopy {
		return err
	}
	markErr := createEmpty(d.FS, d.path(suspectFile))
	if markErr == nil {
		markErr = syncDir(d.FS, d.dir)
	}
	if markErr != nil {
		d.logger.Warn("can't mark the state for verification at the next start", "err", markErr)
	}
	return d.stop(err)
}

func isFull(err error) bool {
	if runtime.GOOS == "windows" {
		const handleDiskFull, diskFull, quotaExceeded = 39, 112, 1295
		if isErrno(err, handleDiskFull, diskFull, quotaExceeded) {
			return true
		}
	}
	return isErrno(err, syscall.ENOSPC, syscall.EDQUOT)
}

// isMediumError reports whether the device or the file system has failed to deliver what was stored.
func isMediumError(err error) bool {
	const linuxUnclean = 117
	const windowsCRC, windowsIODevice, windowsFileCorrupt = 23, 1117, 1392
	return isErrno(err, syscall.EIO, syscall.EBADMSG) ||
		(runtime.GOOS == "linux" && isErrno(err, linuxUnclean)) ||
		(runtime.GOOS == "windows" && isErrno(err, windowsCRC, windowsIODevice, windowsFileCorrupt))
}

func isNotExist(err error) bool { return errors.Is(err, os.ErrNotExist) }

func isErrno(err error, numbers ...syscall.Errno) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(numbers, errno)
}

func createEmpty(fs vfs.FS, path string) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}

func syncDir(fs vfs.FS, dir string) error {
	f, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func (d *disk) syncDir(dir string) error {
	return d.writeOnce(func() error { return syncDir(d.FS, dir) })
}

// createDurably creates an empty file in the store's directory.
func (d *disk) createDurably(name string) error {
	if err := d.write(func() error { return createEmpty(d.FS, d.path(name)) }); err != nil {
		return err
	}
	return d.syncDir(d.dir)
}
