package testbed

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

// Members is the size of every measured group.
const Members = 3

// Dirs has one directory that all members share, or a directory for each member. If it is empty, the members share the
// temporary directory.
type Dirs []string

// DefineFlag defines the flag -dir. Call [Dirs.Check] after the flags have been parsed.
func (d *Dirs) DefineFlag(f *flag.FlagSet) {
	f.Func("dir", "`directory` for data, on the disk to measure; repeat it to give each of the three members its own; "+
		"default: the temporary directory", func(dir string) error {
		*d = append(*d, dir)
		return nil
	})
}

// Check returns an error unless the number of directories fits the number of members.
func (d Dirs) Check() error {
	if len(d) > 1 && len(d) != Members {
		return fmt.Errorf("-dir is given %d times: give it once, or once for each of the %d members", len(d), Members)
	}
	return nil
}

// Of returns the directory of a member, counting from 0. A fourth member shares the directory of the first.
func (d Dirs) Of(member int) string {
	if len(d) == 0 || d[member%len(d)] == "" {
		return os.TempDir()
	}
	return d[member%len(d)]
}

// Join returns the paths of a subdirectory of each directory.
func (d Dirs) Join(name string) (joined Dirs) {
	for i := range max(1, len(d)) {
		joined = append(joined, filepath.Join(d.Of(i), name))
	}
	return joined
}

// MkdirTemp creates a new subdirectory in each directory. It leaves none behind if it fails.
func (d Dirs) MkdirTemp(pattern string) (created Dirs, err error) {
	for i := range max(1, len(d)) {
		dir, err := os.MkdirTemp(d.Of(i), pattern)
		if err != nil {
			return nil, errors.Join(err, created.RemoveAll())
		}
		created = append(created, dir)
	}
	return created, nil
}

// RemoveAll removes the directories that [Dirs.MkdirTemp] has returned, with their contents.
func (d Dirs) RemoveAll() (err error) {
	for _, dir := range d {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
