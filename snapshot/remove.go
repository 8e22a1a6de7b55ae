package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
)

// leftovers lists the temporary directories that could not be removed, for instance for lack of file descriptors. Each may
// contain the whole state, so [Files.Collect] tries again.
type leftovers struct {
	// mu is held during those attempts, so that a new snapshot can't reuse a directory that is being removed.
	mu   sync.Mutex
	dirs []string
}

// removeTemporary removes the directory of an unfinished snapshot, or of a copy of a backup. If that fails, a later Collect
// tries again.
func (f *Files) removeTemporary(dir string) error {
	err := f.removeTree(dir)
	// A later installation may resume in its directory, which Files.collectInstalls removes otherwise.
	if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.HasPrefix(path.Base(dir), newPrefix) {
		return err
	}
	l := &f.leftovers
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.dirs, dir) {
		l.dirs = append(l.dirs, dir)
	}
	return err
}

// forget keeps Collect from removing a directory that is about to be used again.
func (l *leftovers) forget(dir string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirs = slices.DeleteFunc(l.dirs, func(left string) bool { return left == dir })
}

// removeLeftovers retries the removals that have failed in Files.removeTemporary.
func (f *Files) removeLeftovers() (err error) {
	l := &f.leftovers
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirs = slices.DeleteFunc(l.dirs, func(dir string) bool {
		refusal := f.removeTree(dir)
		if refusal == nil || errors.Is(refusal, fs.ErrNotExist) {
			return true
		}
		err = errors.Join(err, failed("remove "+dir, refusal))
		return false
	})
	return err
}

// removeTree removes one of the store's directories, with the files in it.
//
// Other programs, such as NFS, may add files that can't be removed. If only those remain, removeTree renames the
// directory to free its name.
func (f *Files) removeTree(dir string) error {
	names, err := f.files.List(dir)
	if err != nil {
		return err
	}
	var left []string
	for _, name := range names {
		switch refusal := f.files.Remove(path.Join(dir, name)); {
		case refusal == nil || errors.Is(refusal, fs.ErrNotExist):
		case ownFile.MatchString(name):
			if err == nil {
				err = refusal
			}
		default:
			left = append(left, name)
		}
	}
	switch {
	case err != nil:
		return err
	case len(left) > 0:
		return f.setAside(dir, left)
	}
	return f.files.Remove(dir)
}

// setAside renames dir to a name that the store ignores.
func (f *Files) setAside(dir string, left []string) error {
	taken, err := f.files.List(f.dir)
	if err != nil {
		return err
	}
	name := asidePrefix + path.Base(dir)
	for n := 2; slices.Contains(taken, name); n++ {
		name = fmt.Sprintf("%s%s.%d", asidePrefix, path.Base(dir), n)
	}
	to := path.Join(f.dir, name)
	if err := f.files.Rename(dir, to); err != nil {
		return err
	}
	f.o.Logger.Warn("snapshot: a snapshot was removed, but its directory holds files of another "+
		"program; delete it if you don't need them", "group", f.o.Group, "dir", to, "first", left[0])
	return nil
}

// listOwn lists the store's directory, and separates the names that the store created from all others.
func (f *Files) listOwn() (own, others []string, err error) {
	names, err := f.files.List(f.dir)
	for _, name := range names {
		switch {
		case name == lockName || name == "lost+found": // the directory may be a mount point
		case name == copyAllName || ownDirectory.MatchString(name):
			own = append(own, name)
		default:
			others = append(others, name)
		}
	}
	return own, others, failed("list "+f.dir, err)
}
