package backupfile

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/jraft-go/jraft/internal/vfs"
)

// spool stores files from an archive in a temporary tar file, so that they can be read later. It grows only as data
// actually arrives. The zero value is an empty spool.
type spool struct {
	f *os.File
	w *tar.Writer
	r *tar.Reader
}

func (s *spool) add(f *file) (err error) {
	if s.f == nil {
		if s.f, err = vfs.TempFile(); err != nil {
			return noRoom(err)
		}
		s.w = tar.NewWriter(s.f)
	}
	if err = s.w.WriteHeader(&tar.Header{Name: f.name, Size: f.size}); err == nil {
		_, err = io.Copy(s.w, f)
	}
	if own, ok := errors.AsType[*fs.PathError](err); ok && own.Path == s.f.Name() {
		return noRoom(err)
	}
	return err
}

// rewind finishes writing, and prepares the spool for reading.
func (s *spool) rewind() error {
	if s.f == nil {
		return nil
	}
	err := s.w.Close()
	if err == nil {
		_, err = s.f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return noRoom(err)
	}
	s.r = tar.NewReader(s.f)
	return nil
}

// next returns the next file, or nil at the end.
func (s *spool) next() (*file, error) {
	if s.r == nil {
		return nil, nil
	}
	return nextFile(s.r)
}

func (s *spool) close() {
	if s.f != nil {
		_ = s.f.Close() // the content is no longer needed
	}
}

func noRoom(err error) error {
	return fmt.Errorf("the backups before %[1]s in the archive need a temporary file: %[2]w. Set "+
		"TMPDIR (TMP on Windows), or pack it with tar -cf FILE %[1]s *.backup", contentsName, err)
}
