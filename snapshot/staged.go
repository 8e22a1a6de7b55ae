package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// staged implements [Staged], the temporary copy of a backup, for [Files]. It stores the backup in one file and reads
// the state from there without unpacking it, so that a large backup is on disk only once.
type staged struct {
	// reader gives access to the backup's content once Verify has succeeded. The backup is not listed among the store's
	// snapshots.
	reader
	*stagedFile
	size int64
	// isView is set if the file already has all the bytes that Write is given. See staged.View.
	isView bool
	dirty  int64 // the number of trailing bytes whose writeback has not been started
	// pace is the function that was passed to Pace, or nil.
	pace func(bytes int) error
}

// stagedFile is the file of a [staged] and of its views. The last of them that is closed removes the file.
type stagedFile struct {
	dir   string
	file  vfs.File
	users atomic.Int32
}

// Stage creates an empty temporary file into which a backup can be copied before it is restored.
func (f *Files) Stage() (Staged, error) {
	dir, err := f.makeEmpty(fmt.Sprintf("%sstaged-%d", newPrefix, f.nextStaged()))
	if err != nil {
		return nil, err
	}
	s := &staged{reader: reader{store: f}, stagedFile: &stagedFile{dir: dir}}
	s.users.Add(1)
	if s.file, err = f.files.Create(s.path()); err != nil {
		return nil, failed("stage", errors.Join(err, f.removeTemporary(dir)))
	}
	return s, nil
}

func (f *Files) nextStaged() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.staged++
	return f.staged
}

func (s *staged) path() string { return path.Join(s.dir, contentName(0)) }

// View returns an empty [Staged] that shares the file of s, which must be complete. Its Write must be given the bytes of
// that file again, and only counts them. So the member that sends a backup through the log does not store it a second time.
//
// Any goroutine may call View until s is closed. The view stays usable after that.
func (s *staged) View() Staged {
	s.users.Add(1)
	return &staged{reader: reader{store: s.store}, stagedFile: s.stagedFile, isView: true}
}

func (s *staged) Write(p []byte) (int, error) {
	if s.isView {
		s.size += int64(len(p))
		return len(p), nil
	}
	n, err := s.file.WriteAt(p, s.size)
	s.size += int64(n)
	s.dirty += int64(n)
	if s.dirty >= pieceBytes && err == nil {
		err = s.file.WriteBack(s.size-s.dirty, s.dirty)
		s.dirty = 0
	}
	return n, failed("stage", err)
}

func (s *staged) ReadAt(p []byte, at int64) (int, error) {
	return io.NewSectionReader(s.file, 0, s.size).ReadAt(p, at)
}

// Receive copies the whole backup from r to the temporary file, and returns its size. It first checks that the backup
// belongs to this group and fits on the disk. It never writes more than the size stated in the backup's manifest.
func (s *staged) Receive(r io.Reader) (int64, error) {
	m, err := readExportHead(r)
	if err != nil {
		return 0, err
	}
	if err := s.store.checkOwner(m); err != nil {
		return 0, err
	}
	// A restore stores the backup twice: here, and in the log. If the log is on another disk, the next snapshot needs the
	// same space.
	size := m.meta().Bytes
	if free, err := s.store.files.Free(s.dir); err == nil && size > free/2 {
		return 0, fmt.Errorf("snapshot: %w: a backup of %d bytes needs twice as much in %s, and %d "+
			"bytes are free", raft.ErrDiskFull, size, s.store.dir, free)
	}
	if _, err := s.Write(m.exportHead()); err != nil {
		return 0, err
	}
	rest := size + exportTail
	if _, err := io.CopyBuffer(s, io.LimitReader(r, rest), make([]byte, min(rest, pieceBytes))); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(r, make([]byte, 1)); err != io.EOF {
		return 0, cmp.Or(err, fmt.Errorf("snapshot: %w: the exported snapshot ends at offset %d, but "+
			"more bytes follow", raft.ErrCorrupt, s.size))
	}
	return s.size, nil
}

// Pace makes Verify call read after each chunk that it has read, and stop if read returns an error.
func (s *staged) Pace(read func(bytes int) error) { s.pace = read }

func (s *staged) verified(chunk []byte) error {
	if s.pace == nil {
		return nil
	}
	return s.pace(len(chunk))
}

// Verify reads the whole backup, checks its owner and checksums, and opens it for reading. A second call starts
// again at the beginning.
func (s *staged) Verify() error {
	in := io.NewSectionReader(s, 0, s.size)
	m, err := readExportHead(in)
	if err != nil {
		return err
	}
	if err := s.store.checkOwner(m); err != nil {
		return err
	}
	at, _ := in.Seek(0, io.SeekCurrent)
	snap := &published{last: m.last, manifest: m, users: 1, path: s.path()}
	for i := range m.files {
		snap.starts = append(snap.starts, at)
		at += m.files[i].Size
	}
	if err := s.store.contents(snap, s.verified); err != nil {
		return err
	}
	if err := readExportEnd(io.NewSectionReader(s, at, max(s.size-at, 0)), m); err != nil {
		return err
	}
	if end := at + exportTail; s.size != end {
		return fmt.Errorf("snapshot: %w: the exported snapshot ends at offset %d, but %d bytes follow",
			raft.ErrCorrupt, end, s.size-end)
	}
	if stream := s.reader.stream; stream != nil {
		s.reader.stream = nil
		if err := stream.Close(); err != nil {
			return err
		}
	}
	s.snap = snap
	s.reader.stream, err = s.openFile(0)
	return err
}

func (s *staged) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	var err error
	if s.reader.stream != nil {
		err = s.reader.stream.Close()
	}
	if s.users.Add(-1) == 0 {
		err = errors.Join(err, s.file.Close(), s.store.removeTemporary(s.dir))
	}
	return failed("remove a staged backup", err)
}
