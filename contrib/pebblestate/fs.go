package pebblestate

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file has the methods by which a disk is Pebble's file system.

// compactionCategory is the category with which Pebble creates the output of a compaction.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

func (d *disk) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	// Pebble creates a write-ahead log even if that is disabled, and would keep one for each time that it was opened.
	if strings.HasSuffix(path, ".log") {
		return nullFile{}, nil
	}
	d.hasCreatedFile.Store(true)
	var f vfs.File
	create := func() (err error) {
		f, err = d.FS.Create(path, category)
		return err
	}
	if category == compactionCategory {
		if err := d.writeCompaction(create); err != nil {
			return nil, err
		}
		return &compactionFile{File: f, disk: d}, nil
	}
	if err := d.write(create); err != nil {
		d.hide(err)
		return nullFile{}, nil
	}
	if name := d.PathBase(path); strings.HasPrefix(name, manifestPrefix) {
		return d.newManifestFile(name, &writtenFile{f, d}), nil
	}
	return &writtenFile{f, d}, nil
}

func (d *disk) Rename(from, to string) error {
	d.hide(d.write(func() error { return d.FS.Rename(from, to) }))
	return nil
}

// Remove doesn't block after the store has stopped, since nothing depends on its effect.
func (d *disk) Remove(path string) error {
	_ = d.remove(path)
	return nil
}

func (d *disk) remove(path string) error {
	return d.write(func() error {
		d.removals.Lock()
		defer d.removals.Unlock()
		if err := d.FS.Remove(path); !isNotExist(err) {
			return err
		}
		return nil
	})
}

// MkdirAll does nothing, because OpenStore has created the only directory.
func (d *disk) MkdirAll(string, os.FileMode) error { return nil }

// Lock does nothing, because OpenStore has taken the lock.
func (d *disk) Lock(string) (io.Closer, error) { return nullFile{}, nil }

// Pebble needs the following methods only for features that the store doesn't use.

func (d *disk) Link(string, string) error { return errors.ErrUnsupported }
func (d *disk) RemoveAll(string) error    { return errors.ErrUnsupported }

func (d *disk) ReuseForWrite(string, string, vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, errors.ErrUnsupported
}

func (d *disk) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, errors.ErrUnsupported
}

func (d *disk) Unwrap() vfs.FS { return d.FS }

func (d *disk) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	if content, ok := d.manifests.takeVerified(d.PathBase(path)); ok {
		return vfs.NewMemFile(content), nil
	}
	f, err := d.FS.Open(path, opts...)
	// Pebble opens a table a second time to read ahead, and can do without that.
	if lacksDescriptors(err) && !slices.Contains(opts, vfs.SequentialReadsOption) {
		err = d.retryWithoutDescriptors(func() (err error) {
			f, err = d.FS.Open(path, opts...)
			return err
		})
	}
	if err != nil {
		return nil, d.checkAccess(err)
	}
	// A store's copy is never warmed, because extra reads could stall a failing disk that a running member also uses.
	if d.FS == vfs.Default && !d.isCopy && slices.Contains(opts, vfs.RandomReadsOption) {
		f = &lookupFile{File: f, warmer: d.warmer}
	}
	return &readFile{f, d}, nil
}

func (d *disk) OpenDir(path string) (vfs.File, error) {
	return directory{disk: d, path: path}, nil
}

func (d *disk) List(dir string) ([]string, error) {
	names, err := d.FS.List(dir)
	return names, d.checkAccess(err)
}

func (d *disk) Stat(path string) (vfs.FileInfo, error) {
	info, err := d.FS.Stat(path)
	return info, d.checkAccess(err)
}

// readFile is a file that Pebble reads.
type readFile struct {
	vfs.File
	disk *disk
}

func (f *readFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	return n, f.disk.checkRead(err)
}

func (f *readFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	return n, f.disk.checkRead(err)
}

func (f *readFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		// Pebble drops the file without closing it.
		_ = f.File.Close()
		f.File = nullFile{}
	}
	return info, f.disk.checkAccess(err)
}

// Close ignores errors, which can't lose anything.
func (f *readFile) Close() error {
	_ = f.File.Close()
	return nil
}

// directory is open only during a sync. Pebble would keep five descriptors for the directory of each store.
type directory struct {
	nullFile
	disk *disk
	path string
}

// Sync leaves out the syncs that OpenStore makes itself. OpenStore syncs the directory and its parent before Pebble begins.
// After Pebble has created a database, OpenStore syncs the directory again, and only then creates the format file. A directory
// without that file counts as an unfinished creation, so a crash before that sync loses nothing.
func (f directory) Sync() error {
	if d := f.disk; d.hasCreatedFile.Load() && !d.isCreating.Load() {
		d.hide(d.syncDir(f.path))
	}
	return nil
}

func (f directory) SyncData() error { return f.Sync() }

// writtenFile is a file whose errors Pebble must not see.
type writtenFile struct {
	vfs.File
	disk *disk
}

func (f *writtenFile) Write(p []byte) (int, error) {
	rest := p
	f.disk.hide(f.disk.write(func() error {
		n, err := f.File.Write(rest)
		rest = rest[max(n, 0):]
		return err
	}))
	return len(p), nil
}

func (f *writtenFile) Sync() error {
	f.disk.hide(f.disk.writeOnce(f.File.Sync))
	return nil
}

func (f *writtenFile) SyncData() error {
	f.disk.hide(f.disk.writeOnce(f.File.SyncData))
	return nil
}

func (f *writtenFile) SyncTo(length int64) (isFullSync bool, _ error) {
	f.disk.hide(f.disk.writeOnce(func() (err error) {
		isFullSync, err = f.File.SyncTo(length)
		return err
	}))
	return isFullSync, nil
}

func (f *writtenFile) Close() error {
	err := f.File.Close()
	f.disk.hide(f.disk.writeOnce(func() error { return err }))
	return nil
}

// writeCompaction runs an operation on the output of a compaction. If the disk is full or the store has stopped, it
// cancels the compaction, and Pebble deletes the output. After any other error, Pebble would leave the compaction's
// keys alone for half a minute, and not resume by itself.
func (d *disk) writeCompaction(op func() error) error {
	var fullErr error
	err := d.writeOnce(func() error {
		err := op()
		if isFull(err) {
			fullErr = err
			return nil
		}
		return err
	})
	if fullErr != nil {
		d.compactionLacksRoom.Store(true)
		if d.fullWarnings.allow() {
			d.logger.Warn("the disk has no room to compact the state; free some space", "err", fullErr)
		}
	}
	if err != nil || fullErr != nil {
		return pebble.ErrCancelledCompaction
	}
	return nil
}

// compactionFile is the output of a compaction. Its syncs report errors at Close: if a sync fails, Pebble may drop the
// file without closing it, and the disk would not get the room back.
type compactionFile struct {
	vfs.File
	disk *disk
	// syncErr is the first error of a sync.
	syncErr error
}

func (f *compactionFile) Write(p []byte) (n int, _ error) {
	err := f.disk.writeCompaction(func() (err error) {
		n, err = f.File.Write(p)
		return err
	})
	return n, err
}

func (f *compactionFile) sync(op func() error) error {
	f.syncErr = cmp.Or(f.syncErr, f.disk.writeCompaction(op))
	return nil
}

func (f *compactionFile) Sync() error     { return f.sync(f.File.Sync) }
func (f *compactionFile) SyncData() error { return f.sync(f.File.SyncData) }

func (f *compactionFile) SyncTo(length int64) (bool, error) {
	return false, f.sync(func() error {
		_, err := f.File.SyncTo(length)
		return err
	})
}

func (f *compactionFile) Close() error {
	err := f.File.Close()
	return cmp.Or(f.syncErr, f.disk.writeCompaction(func() error { return err }))
}

// nullFile discards what is written to it.
type nullFile struct{}

func (nullFile) Write(p []byte) (int, error)            { return len(p), nil }
func (nullFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (nullFile) Read([]byte) (int, error)               { return 0, io.EOF }
func (nullFile) ReadAt([]byte, int64) (int, error)      { return 0, io.EOF }
func (nullFile) Stat() (vfs.FileInfo, error)            { return nil, errors.ErrUnsupported }
func (nullFile) Preallocate(int64, int64) error         { return nil }
func (nullFile) Prefetch(int64, int64) error            { return nil }
func (nullFile) Sync() error                            { return nil }
func (nullFile) SyncData() error                        { return nil }
func (nullFile) SyncTo(int64) (bool, error)             { return false, nil }
func (nullFile) Fd() uintptr                            { return vfs.InvalidFd }
func (nullFile) Close() error                           { return nil }
