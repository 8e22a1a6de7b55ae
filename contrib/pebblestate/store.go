package pebblestate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/jraft-go/jraft/internal/kv"
)

// store implements [kv.Store] and [kv.Files].
type store struct {
	disk      *disk
	db        *pebble.DB
	options   *pebble.Options
	compactor *compactor
	rewriter  *rewriter
	lookups   lookups
	scans     scans
	lock      io.Closer
	resources *resources
	// release gives the resources back.
	release func()
	// background holds the goroutines that must end before db is closed.
	background sync.WaitGroup
	tempFiles  atomic.Uint64
	// salvage is nil unless SkipDamage was called.
	salvage *salvage

	// writer is the lock of Commit and Sync. It is a channel so that time passes in a synctest bubble while they wait.
	writer chan struct{}
	// unflushedBytes is the size of the batches since the last flush that the store has waited for. Writer guards it.
	unflushedBytes int
}

func (s *store) Scan(from, before []byte, descending bool) kv.Iterator {
	return s.scan(s.db, span{from, before}, descending)
}

func (s *store) View() kv.View { return &view{s, s.db.NewSnapshot()} }

func (s *store) NewBatch() kv.Batch { return &batch{store: s, batch: s.db.NewBatch()} }

func (s *store) IsFull() bool { return s.disk.waitingForRoom.Load() > 0 }

func (s *store) Stats() kv.Stats {
	cache := s.options.Cache.Metrics()
	stats := kv.Stats{CacheHits: uint64(cache.Hits), CacheMisses: uint64(cache.Misses)}
	// Unlike Pebble's Metrics, SSTables doesn't wait for a write of the manifest. It can't fail once the store is open.
	levels, _ := s.db.SSTables()
	for _, tables := range levels {
		for _, table := range tables {
			stats.FileBytes += int64(table.Size)
			// The statistics are zero until Pebble has loaded them.
			stats.RawBytes += int64(max(table.Size, table.TableStats.RawKeySize+table.TableStats.RawValueSize))
		}
	}
	return stats
}

func (s *store) Sync() error {
	s.writer <- struct{}{}
	defer func() { <-s.writer }()
	return s.flush()
}

// flush waits until the committed batches are durable. The caller holds writer.
func (s *store) flush() error {
	if err := s.disk.err(); err != nil || s.unflushedBytes == 0 {
		return err
	}
	flushed, err := s.db.AsyncFlush()
	if err != nil {
		return s.disk.stop(fmt.Errorf("writing the state in %s: %w", s.disk.dir, err))
	}
	select {
	case <-flushed:
		s.unflushedBytes = 0
	case <-s.disk.stopped:
	}
	return s.disk.err()
}

func (s *store) commit(b *pebble.Batch) error {
	s.writer <- struct{}{}
	defer func() { <-s.writer }()
	defer s.rewriter.noteCommit()
	return s.commitLocked(b)
}

// touch writes each key's present value or absence again, and flushes. The store's content stays the same.
func (s *store) touch(keys [][]byte) error {
	s.writer <- struct{}{}
	defer func() { <-s.writer }()
	b := s.db.NewBatch()
	defer b.Close()
	for _, key := range keys {
		value, found, err := s.Get(key)
		switch {
		case err != nil:
			return err
		case found:
			_ = b.Set(key, value, nil)
		default:
			_ = b.Delete(key, nil)
		}
	}
	if err := s.commitLocked(b); err != nil {
		return err
	}
	return s.flush()
}

// commitLocked commits a batch. The caller holds writer.
func (s *store) commitLocked(b *pebble.Batch) error {
	if s.unflushedBytes >= s.resources.unflushedBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	if err := s.compactor.waitUntilCaughtUp(); err != nil || b.Empty() {
		return err
	}
	s.unflushedBytes += b.Len()
	defer s.lookups.reset()
	if err := b.Commit(pebble.NoSync); err != nil {
		return s.disk.stop(fmt.Errorf("writing the state in %s: %w", s.disk.dir, err))
	}
	return s.disk.err()
}

// Close also releases a store that has failed to open. It doesn't repeat the error that has stopped the store.
func (s *store) Close() error {
	s.disk.beginClose()
	s.background.Wait()
	s.scans.closeAll()
	s.lookups.reset()
	var err error
	if s.db != nil {
		err = s.db.Close()
	}
	s.release()
	return errors.Join(err, s.lock.Close())
}

// batch implements [kv.Batch]. The methods of a Pebble batch without an index return no errors.
type batch struct {
	store *store
	batch *pebble.Batch
	// err makes Commit fail. It is set in the cases in which Pebble would panic.
	err error
}

// maxBatchBytes leaves some room below the size at which Pebble panics. Tests lower it.
var maxBatchBytes int64 = min(math.MaxUint32, math.MaxInt) - 1<<20

// admits reports whether the batch has room for a change with the given key and value.
func (b *batch) admits(key, value []byte) bool {
	if int64(b.batch.Len())+int64(len(key))+int64(len(value)) > maxBatchBytes {
		b.err = fmt.Errorf("pebblestate can't write more than %d bytes of changes at once: run this member in memory until it "+
			"has a snapshot beyond the command that made them, and let commands do such work in parts", maxBatchBytes)
	}
	return b.err == nil
}

func (b *batch) Set(key, value []byte) {
	if len(key) == 0 {
		b.err = errors.New("pebblestate can't store the empty key, so the batch was not committed")
	}
	if b.admits(key, value) {
		_ = b.batch.Set(key, value, nil)
	}
}

func (b *batch) Delete(key []byte) {
	if len(key) > 0 && b.admits(key, nil) {
		_ = b.batch.Delete(key, nil)
	}
}

func (b *batch) DeleteRange(from, before []byte) {
	if len(from) == 0 {
		from = []byte{0}
	}
	if bytes.Compare(from, before) < 0 && b.admits(from, before) {
		_ = b.batch.DeleteRange(from, before, nil)
	}
}

func (b *batch) Commit() error {
	defer b.Discard()
	if b.err != nil {
		return b.err
	}
	return b.store.commit(b.batch)
}

func (b *batch) Discard() {
	// Pebble reuses a closed batch, so a second Close could hit another caller's.
	if b.batch != nil {
		_ = b.batch.Close()
		b.batch = nil
	}
}

func (s *store) TempFile() (kv.File, error) {
	if err := s.disk.err(); err != nil {
		return nil, err
	}
	path := s.disk.path(tempPrefix + strconv.FormatUint(s.tempFiles.Add(1), 10))
	f, err := s.disk.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	return &tempFile{fs: s.disk.FS, path: path, file: f}, nil
}

// tempFile implements [kv.File], directly on the real file system.
type tempFile struct {
	fs   vfs.FS
	path string
	file vfs.File
}

func (f *tempFile) Write(p []byte) (int, error) {
	if f.fs != vfs.Default {
		// Unlike an io.Writer, Pebble's files in memory may change the bytes.
		p = bytes.Clone(p)
	}
	return f.file.Write(p)
}

func (f *tempFile) ReadAt(p []byte, offset int64) (int, error) { return f.file.ReadAt(p, offset) }

func (f *tempFile) Close() error { return errors.Join(f.file.Close(), f.fs.Remove(f.path)) }
