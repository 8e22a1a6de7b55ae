package vfs

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"
)

// A temporary copy of a state must not outlive its process, because data that the group has erased would stay in the copy. A
// deferred removal does not run after a kill. So such a copy is a [TempFile], or is in a [TempDir] if it needs a name.

// TempFile creates a file in [os.TempDir]. The system deletes the file when it is closed, or when the process ends in any way.
func TempFile() (*os.File, error) { return tempFileIn(os.TempDir()) }

func tempFileIn(dir string) (*os.File, error) {
	return openTemp(filepath.Join(dir, "jraft-"+rand.Text()))
}

// The names within a TempDir are unusual, so that the cleanup can't hit a directory of another program.
const (
	tempDirPattern = "jraft-*.part"
	tempDirLock    = "jraft-temporary.lock"
	tempDirFiles   = "jraft-temporary"
)

// TempDir is a directory for temporary files that need names, such as those of a database, or a file that is renamed once it is
// complete. If its process is killed, the next [NewTempDir] in the same parent removes the directory.
type TempDir struct {
	// Path is the directory for the caller's files.
	Path string
	// lock shows other processes that the directory is in use. It is nil on a file system without locks.
	lock   *os.File
	unlock sync.Once
}

// NewTempDir creates a directory in parent, after it has removed those that killed processes have left there.
func NewTempDir(parent string) (*TempDir, error) {
	removeAbandoned(parent)
	outer, err := os.MkdirTemp(parent, tempDirPattern)
	if err != nil {
		return nil, err
	}
	d := &TempDir{Path: filepath.Join(outer, tempDirFiles)}
	// If the file system has no locks, removeAbandoned can't get this lock either, and leaves the directory alone.
	d.lock, _ = lockFile(filepath.Join(outer, tempDirLock))
	if err := os.Mkdir(d.Path, dirMode); err != nil {
		return nil, errors.Join(err, d.Remove())
	}
	return d, nil
}

// Remove removes the directory with all its files. It may be called again, also concurrently.
func (d *TempDir) Remove() error {
	err := os.RemoveAll(d.Path)
	if d.lock != nil {
		d.unlock.Do(func() { _ = unlockFile(d.lock) }) // the file is empty, so an error loses nothing
	}
	if err == nil {
		// The rest has no data, and another process may be removing it too.
		_ = os.RemoveAll(filepath.Dir(d.Path))
	}
	return err
}

// removeAbandoned removes the temporary directories in parent that no process has locked. It ignores errors, because the
// directories may belong to another user.
func removeAbandoned(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if matches, _ := filepath.Match(tempDirPattern, e.Name()); !matches || !e.IsDir() {
			continue
		}
		outer := filepath.Join(parent, e.Name())
		files := filepath.Join(outer, tempDirFiles)
		// The owner creates the directory for its files only after it has the lock. Until then, taking the lock would disturb it.
		if _, err := os.Lstat(files); err != nil {
			continue
		}
		if lock, err := lockFile(filepath.Join(outer, tempDirLock)); err == nil {
			_ = (&TempDir{Path: files, lock: lock}).Remove()
		}
	}
}
