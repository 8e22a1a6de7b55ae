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
// Other programs put things there, too: a file server its folders, NFS a file that somebody still
// has open. If only such things are left, the directory is set aside with them, so that its name is
// free in any case.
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

// setAside gives a directory a name that the store never touches.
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

// listOwn returns the names in the store's directory that the store has made, and the others.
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
