package logmanager

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// retired tracks the segments that the log no longer needs, until they have no readers. Their files are closed before
// removal, so that any OS can free the space at once.
type retired struct {
	removing sync.Mutex // held while files are removed

	mu     sync.Mutex // guards list, closed, and the readers and closed fields of every segment
	list   []*segment // oldest first
	closed bool
}

func (r *retired) add(list []*segment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, list...)
}

// acquire keeps the segment's file open for a reader until release is called. It returns raft.ErrCompacted if the
// segment has been closed for removal.
func (r *retired) acquire(files vfs.FS, s *segment) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.closed {
		return raft.ErrCompacted
	}
	if s.file == nil {
		if r.closed {
			return raft.ErrStopped
		}
		file, err := files.OpenRead(s.name)
		if err != nil {
			return err
		}
		s.file = file
	}
	s.readers++
	return nil
}

// park makes a fully written segment keep its file open only while it is being read.
func (r *retired) park(s *segment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.parked = true
	s.closeIfUnused()
}

func (s *segment) closeIfUnused() {
	if s.parked && s.readers == 0 {
		// All of the segment's data has been synced, so an error from Close is harmless.
		_ = s.file.Close()
		s.file = nil
	}
}

// closeLive closes the file of a segment that is still part of the log.
func (r *retired) closeLive(s *segment) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return s.closeFile()
}

func (s *segment) closeFile() error {
	if s.parked {
		// This segment's file is open only during reads, and the last reader closes it.
		return nil
	}
	return s.file.Close()
}

// release ends a read of s that began with acquire. It returns true if s is waiting to be deleted and this was its last
// reader, so that the caller should trigger the deletion.
func (r *retired) release(s *segment) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.readers--
	s.closeIfUnused()
	return s.readers == 0 && len(r.list) > 0 && s.number <= r.list[len(r.list)-1].number
}

// remove passes the segments that the log no longer needs to removeFiles. Their deletion must be atomic, so remove passes
// an empty list while any of them is being read.
func (r *retired) remove(removeFiles func([]*segment) error) error {
	r.removing.Lock()
	defer r.removing.Unlock()
	// The field closed changes only while both locks are held.
	if r.closed {
		return nil
	}
	list, err := r.closeUnread()
	if err := errors.Join(err, removeFiles(list)); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = r.list[len(list):]
	return nil
}

// closeUnread closes and returns the segments that are waiting to be deleted. While any of them is being read, it does
// nothing and returns nil.
func (r *retired) closeUnread() (list []*segment, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.list, func(s *segment) bool { return s.readers > 0 }) {
		return nil, nil
	}
	return slices.Clone(r.list), r.closeFiles()
}

// closeFiles closes the files of all retired segments. The caller holds r.mu.
func (r *retired) closeFiles() (err error) {
	for _, s := range r.list {
		if !s.closed {
			s.closed = true
			err = errors.Join(err, s.closeFile())
		}
	}
	return err
}

// close waits for a removal in progress, and closes the files that are left.
func (r *retired) close() error {
	r.removing.Lock()
	defer r.removing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	err := r.closeFiles()
	r.list = nil
	return err
}

// removeSegments deletes the given segments, which must be closed and be the oldest of the log. It may be retried after
// an error.
//
// A crash must remove either all of them or none. So the newest of them is first durably renamed to end in
// retiredSuffix, which tells recovery to ignore that segment and all older ones. The renamed file is deleted last.
func (s *stream) removeSegments(list []*segment) error {
	files, dir, names := s.files, s.dir, s.dirHandle
	end := list[len(list)-1]
	if name := path.Join(dir, segmentName(end.number)+retiredSuffix); end.name != name {
		if err := files.Rename(end.name, name); err != nil {
			return storageError("rename "+end.name, err)
		}
		end.name = name
	}
	if err := names.Sync(); err != nil {
		return storageError("sync "+dir, err)
	}
	for i, seg := range list {
		if i > 0 && seg == end {
			if err := names.Sync(); err != nil {
				return storageError("sync "+dir, err)
			}
		}
		if !s.archive.Has(seg.number) && s.spares.reuse(seg) {
			continue
		}
		if err := s.spares.removeFile(seg.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return storageError("remove "+seg.name, err)
		}
	}
	return storageError("sync "+dir, names.Sync())
}
