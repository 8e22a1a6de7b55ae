package table

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/vfs"
)

// Disk is the disk of one machine. It implements [vfs.Disk] for the machine's real files, and [kv.Engine] for its states
// on disk. While it is full no file grows, even after others are deleted, as if another program took all freed space.
type Disk struct {
	IsFull atomic.Bool
	// FillsAtSnapshot makes the disk full as soon as a file of a snapshot is opened for writing.
	FillsAtSnapshot atomic.Bool
	// stores maps a directory to the content of the state in it, which is a *kvtest.Disk.
	stores sync.Map
}

// IsIn reports whether a path leads through a directory with the given name.
func IsIn(path, dir string) bool { return strings.Contains(filepath.ToSlash(path), "/"+dir+"/") }

// Free implements [vfs.Disk].
func (d *Disk) Free() int64 {
	if d.IsFull.Load() {
		return 0
	}
	return 100 << 30
}

// Wrap implements [vfs.Disk].
func (d *Disk) Wrap(name string, f vfs.File) vfs.File {
	if IsIn(name, "snapshot") && d.FillsAtSnapshot.Load() {
		d.IsFull.Store(true)
	}
	return file{File: f, disk: d, isLog: IsIn(name, "log")}
}

// file skips its syncs, because no cell cuts the power.
type file struct {
	vfs.File
	disk  *Disk
	isLog bool
}

func (f file) lacksRoom(end int64) bool {
	if !f.disk.IsFull.Load() {
		return false
	}
	size, err := f.Size()
	return err == nil && size < end
}

func (f file) WriteAt(p []byte, at int64) (int, error) {
	if f.lacksRoom(at + int64(len(p))) {
		return 0, vfs.ErrNoSpace
	}
	// Filling new segments with zeros would take most of a cell's time, and an allocated file reads as zeros anyway.
	if f.isLog && len(p) >= 256<<10 && bytes.Count(p, []byte{0}) == len(p) {
		return len(p), nil
	}
	return f.File.WriteAt(p, at)
}

func (f file) Truncate(size int64) error {
	if f.lacksRoom(size) {
		return vfs.ErrNoSpace
	}
	return f.File.Truncate(size)
}

func (f file) Allocate(size int64) error {
	now, err := f.Size()
	if err != nil || now >= size {
		return err
	}
	return f.Truncate(size)
}

func (file) Sync() error                { return nil }
func (file) SyncData() error            { return nil }
func (file) WriteBack(_, _ int64) error { return nil }

// CheckpointBytes implements [kv.Eager]. A few commands are enough for a write to the store.
func (*Disk) CheckpointBytes() int { return 256 }

// MaxStores implements [kv.Sharing].
func (*Disk) MaxStores() int { return 512 }

// OpenStore implements [kv.Engine]. A store's content is in memory, and is forgotten when its directory is deleted.
func (d *Disk) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	s := &store{disk: d, life: ctx, reportFull: o.Full}
	marker := filepath.Join(o.Dir, "store")
	if _, err := os.Stat(marker); err != nil {
		if err := s.awaitRoom(); err != nil {
			return nil, err
		}
		if err := errors.Join(os.MkdirAll(o.Dir, 0o700), os.WriteFile(marker, nil, 0o600)); err != nil {
			return nil, err
		}
		d.stores.Store(o.Dir, new(kvtest.Disk))
	}
	stored, _ := d.stores.Load(o.Dir)
	content := stored.(*kvtest.Disk)
	content.Before = func(isWrite bool) error {
		if isWrite {
			return s.awaitRoom()
		}
		return nil
	}
	var err error
	s.Store, err = content.OpenStore(ctx, kv.Options{})
	return s, err
}

// store is an open state on disk, whose writes wait while the disk is full.
type store struct {
	kv.Store
	disk *Disk
	life context.Context
	// reportFull is nil outside a Host.
	reportFull func()
	waiting    atomic.Int32
}

func (s *store) IsFull() bool { return s.waiting.Load() > 0 }

func (s *store) awaitRoom() error {
	if !s.disk.IsFull.Load() {
		return nil
	}
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	if s.reportFull != nil {
		s.reportFull()
	}
	return Await(s.life, func() error {
		if s.disk.IsFull.Load() {
			return vfs.ErrNoSpace
		}
		return nil
	})
}
