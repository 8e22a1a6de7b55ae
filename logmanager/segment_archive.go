package logmanager

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/vfs"
)

// This file creates and removes the files that package logarchive decides on.

// isArchived reports whether a path names an archived segment.
func isArchived(name string) bool {
	_, ok := logarchive.Parse(path.Base(name))
	return ok
}

// loadArchive takes the names in the log's directory, and the number of the first live segment.
func (s *stream) loadArchive(names []string, firstLive uint64) (err error) {
	if s.archive == nil {
		return nil
	}
	var index []byte
	if slices.Contains(names, logarchive.IndexName) {
		// An unreadable index counts as a missing one, because the member can run without its archive.
		if index, err = s.readIndex(); vfs.IsTransient(err) {
			return storageError("read "+logarchive.IndexName, err)
		}
	}
	for _, f := range s.archive.Load(names, index, firstLive, s.dialect.lastKind >= recordRemove) {
		if f.Segment < firstLive {
			s.log.Warn("log store: deleted an archived segment, which may have entries of removed groups, because an earlier "+
				"release has run or the file "+logarchive.IndexName+" is lost; take a new backup", "file", f.Name())
		}
		// Windows may refuse this once the segment is open. After an error, evictArchived tries again.
		_ = s.removeArchived(f)
	}
	return nil
}

func (s *stream) readIndex() ([]byte, error) {
	const maxBytes = 1 << 30
	file, err := s.files.OpenRead(path.Join(s.dir, logarchive.IndexName))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.NewSectionReader(file, 0, maxBytes))
}

// writeIndex durably replaces the archive's index, or removes it if the content is nil.
func (s *stream) writeIndex(content []byte) error {
	name := path.Join(s.dir, logarchive.IndexName)
	// The index must not become durable before the removals of files that it reflects.
	if err := s.dirHandle.Sync(); err != nil {
		return storageError("sync "+s.dir, err)
	}
	if content == nil {
		if err := s.files.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return storageError("remove "+name, err)
		}
		return nil
	}
	temporary, err := s.writeTemporary(func(w *bufio.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err == nil {
		err = s.files.Rename(temporary, name)
	}
	if err == nil {
		err = s.dirHandle.Sync()
	}
	return storageError("write "+name, err)
}

// removeOrArchive takes the given closed segments out of the log, and keeps the archive within its limits. It may be
// retried after an error.
func (s *stream) removeOrArchive(list []*segment) error {
	// Evict first, because a crash may have left files with the names that these segments get.
	if err := s.evictArchived(list); err != nil {
		return err
	}
	if err := s.linkIntoArchive(list); err != nil || len(list) == 0 {
		return err
	}
	if err := s.removeSegments(list); err != nil {
		return err
	}
	return s.evictArchived(nil)
}

// linkIntoArchive gives segments a second name, and makes that durable. Unlike a renaming, it leaves the log whole at each
// step.
func (s *stream) linkIntoArchive(list []*segment) error {
	if s.archive == nil {
		return nil
	}
	for _, seg := range list {
		link := func(f logarchive.File) (bool, error) { return s.linkSegment(seg, f) }
		if err := s.archive.Retire(seg.number, seg.size, s.diskOfArchive(), s.log, link); err != nil {
			return err
		}
	}
	// A start recognizes an index that is out of date.
	return s.archive.SaveIndex(func(content []byte) error { return s.skipIfPermanent(s.writeIndex(content)) })
}

// linkSegment returns an error only if a retry can spare the archive a hole.
func (s *stream) linkSegment(seg *segment, f logarchive.File) (isLinked bool, _ error) {
	err := s.files.Link(seg.name, path.Join(s.dir, f.Name()))
	if vfs.IsTransient(err) && s.archive.Has(seg.number-1) {
		return false, storageError("archive "+seg.name, err)
	}
	if err != nil {
		s.log.Warn("log store: can't keep compacted entries for a recovery; the file system may lack hard links", "error", err)
	}
	return err == nil, nil
}

// skipIfPermanent logs an error of the archive that a retry would not mend, and returns any other. Retrying for ever would
// block the removal of the log's segments, until the disk is full.
func (s *stream) skipIfPermanent(err error) error {
	if err == nil || vfs.IsTransient(err) {
		return err
	}
	s.log.Warn("log store: can't change a file of the archive, so it stays as it is; delete that file by hand", "error", err)
	return nil
}

// evictArchived removes or recycles the files that the archive gives up. The segments in leaving may still have their
// names in the log.
func (s *stream) evictArchived(leaving []*segment) error {
	if s.archive == nil {
		return nil
	}
	for _, f := range s.archive.Strays() {
		if err := s.skipIfPermanent(s.removeArchived(f)); err != nil {
			return err
		}
		s.archive.Forget(f)
	}
	return s.archive.Evict(s.diskOfArchive, s.log, func(f logarchive.File) error {
		seg := &segment{number: f.Segment, size: f.Bytes, name: path.Join(s.dir, f.Name())}
		hasOneName := len(leaving) == 0 || seg.number < leaving[0].number
		if hasOneName && !s.archive.NeedsErasure(f) && s.hasItsSize(seg) && s.spares.reuse(seg) {
			return nil
		}
		return s.skipIfPermanent(s.removeArchived(f))
	})
}

func (s *stream) removeArchived(f logarchive.File) error {
	name := path.Join(s.dir, f.Name())
	if err := s.spares.removeFile(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return storageError("remove "+name, err)
	}
	s.archive.Forget(f)
	return nil
}

// hasItsSize reports whether a file is as large as its name says. An operator may have truncated it to make room.
func (s *stream) hasItsSize(seg *segment) bool {
	file, err := s.files.OpenRead(seg.name)
	if err != nil {
		return false
	}
	size, err := file.Size()
	return errors.Join(err, file.Close()) == nil && size == seg.size
}

func (s *stream) diskOfArchive() logarchive.Disk {
	return logarchive.Disk{Free: s.spares.maker.free(), IsFull: s.spares.room.Load() <= s.spares.maker.maxSize}
}

// temporaryName is a file of the archive while it is being written.
const temporaryName = "archive-new"

// writeTemporary writes and syncs the file temporaryName, and returns its path.
func (s *stream) writeTemporary(write func(*bufio.Writer) error) (string, error) {
	name := path.Join(s.dir, temporaryName)
	_ = s.files.Remove(name) // if a leftover file stays, Create fails
	file, err := s.files.Create(name)
	if err != nil {
		return "", err
	}
	w := bufio.NewWriterSize(&writeBackWriter{file: file}, windowBytes)
	if err := errors.Join(write(w), w.Flush(), file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, s.files.Remove(name))
	}
	return name, nil
}

// writeBackBytes is small enough that a sync of the log does not wait long for a piece of this size.
const writeBackBytes = 256 << 10

// writeBackWriter fills a new file, and sends it to the disk piece by piece. One large sync would stall the log's appends.
type writeBackWriter struct {
	file vfs.File
	// size is the number of bytes written, and started is the number of those whose writeback has begun.
	size, started int64
}

func (w *writeBackWriter) Write(p []byte) (int, error) {
	n, err := w.file.WriteAt(p, w.size)
	w.size += int64(n)
	for err == nil && w.size-w.started >= writeBackBytes {
		err = w.file.WriteBack(w.started, writeBackBytes)
		w.started += writeBackBytes
	}
	return n, err
}
