package pebblestate

import (
	"errors"
	"os"
	"strings"
)

// Link implements [kv.Files].
//
// The store goes on writing meanwhile. That is harmless, because tables never change once the manifest lists them, and
// a seal hides what is appended to its manifest later.
func (s *store) Link(dir string) error {
	d := s.disk
	if err := d.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := d.linkFiles(dir); err != nil {
		return err
	}
	return errors.Join(syncDir(d.FS, dir), d.err())
}

func (d *disk) linkFiles(dir string) error {
	d.removals.Lock()
	defer d.removals.Unlock()
	// A marker needs a seal, and a seal needs a manifest and tables. Each file is created after those that it needs, so
	// a later listing has them.
	for pass := range 3 {
		names, err := d.FS.List(d.dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if linkPass(name) != pass {
				continue
			}
			from, to := d.path(name), d.PathJoin(dir, name)
			if err := d.FS.Link(from, to); err != nil && !isSameFile(from, to) {
				return err
			}
		}
	}
	return nil
}

// isSameFile recognizes a link from an earlier call, which Windows may refuse to remove while the store has the file open.
func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// linkPass returns the pass of linkFiles that links a file, or -1 if a copy does not need the file.
func linkPass(name string) int {
	switch {
	case !belongsInCopy(name):
		return -1
	case strings.HasPrefix(name, markerPrefix):
		return 0
	case strings.HasPrefix(name, sealPrefix):
		return 1
	}
	return 2
}
