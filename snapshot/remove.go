package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
)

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
