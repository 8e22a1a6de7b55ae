package cluster

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/vfs"
)

// journal is a file with a local copy of the cluster's list of groups and processes. It stores a snapshot, followed by
// later commands. The Raft log has the same data, so I/O errors are only logged.
type journal struct {
	dir string
	log *slog.Logger

	file        vfs.File // if nil, the next change rewrites the file
	size, limit int64
	failing     bool
}

// journalSlack is how many bytes the journal may grow beyond twice its initial size before it is compacted. Without it,
// a small journal would be rewritten every few commands.
const journalSlack = 64 << 10

func (j *journal) path() string { return filepath.Join(j.dir, "copy") }

// load reads the cluster's metadata from the file. It returns nil if it can't.
func (j *journal) load() (s *directory.State) {
	data, err := os.ReadFile(j.path())
	if err == nil {
		s, err = directory.DecodeJournal(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.log.Warn("cluster: can't read this process's copy of the directory, so it may miss groups "+
			"until the directory has a leader", "file", j.path(), "error", err)
	}
	return s
}

// append adds encoded commands to the file. s is the state after them. Once the file has doubled in size, a snapshot of
// s replaces it, which keeps the amortized cost constant.
func (j *journal) append(steps []byte, s *directory.State) {
	if j.file == nil || j.size > j.limit {
		j.rewrite(s)
		return
	}
	_, err := j.file.WriteAt(steps, j.size)
	j.size += int64(len(steps))
	j.note(errors.Join(err, j.file.SyncData()))
}

func (j *journal) rewrite(s *directory.State) {
	j.close()
	image := s.Image().Encode()
	j.size, j.limit = int64(len(image)), int64(2*len(image)+journalSlack)
	j.note(j.replace(image))
}

// replace atomically replaces the file by one that contains only image, and opens it.
func (j *journal) replace(image []byte) error {
	files, temporary := vfs.OS(), j.path()+".tmp"
	// Remove any temporary file that a crash has left. If the removal fails, Create returns an error.
	_ = files.Remove(temporary)
	f, err := files.Create(temporary)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(image, 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := errors.Join(files.Rename(temporary, j.path()), files.SyncDir(j.dir)); err != nil {
		return err
	}
	if f, err = files.Open(j.path()); err == nil {
		j.file = f
	}
	return err
}

func (j *journal) note(err error) {
	if err != nil {
		j.close()
	}
	if err != nil && !j.failing {
		j.log.Warn("cluster: can't store this process's copy of the directory, so after a restart it "+
			"may miss groups until the directory has a leader", "file", j.path(), "error", err)
	}
	j.failing = err != nil
}

func (j *journal) close() {
	if j.file != nil {
		_ = j.file.Close() // every write was already synced, so an error loses nothing
		j.file = nil
	}
}
