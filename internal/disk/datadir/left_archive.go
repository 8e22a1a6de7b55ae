package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
)

// A log that is opened without an archive ignores the archived segments in its directory. This file removes those segments
// for a member that has had an archive, and has since got Options.Store or Options.Snapshots.

// LeftArchives returns the directories that have archived segments. It looks at the given log of the running member, and at
// the default log unless another member uses that one.
func (d Dir) LeftArchives(log location.Place) (dirs []string) {
	if log.Kind == location.Directory {
		dirs = append(dirs, log.Path)
	}
	if former := d.defaultPlace(logDir); former.Path != "" && !former.Is(log) && d.HasLog() && !isLocked(former.Path) {
		dirs = append(dirs, former.Path)
	}
	return slices.DeleteFunc(dirs, func(dir string) bool {
		files, _ := d.archivedIn(dir) // a directory that can't be read has nothing to expire
		return len(files) == 0
	})
}

// ExpireArchive removes the archived segments in dir that were full before since, and reports whether any are left.
func (d Dir) ExpireArchive(dir string, since time.Time) (hasMore bool, _ error) {
	files, err := d.archivedIn(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	// A segment without a time expires with the next one that has a time, or else at once.
	kept := slices.IndexFunc(files, func(f logarchive.File) bool { return !f.To.Before(since) })
	if kept < 0 {
		kept = len(files)
	}
	for kept < len(files) && kept > 0 && files[kept-1].To.IsZero() {
		kept--
	}
	for _, f := range files[:kept] {
		if err := d.files().Remove(filepath.Join(dir, f.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return true, err
		}
	}
	return kept < len(files), nil
}

// archivedIn returns the archived segments in a log's directory, oldest first.
func (d Dir) archivedIn(dir string) (files []logarchive.File, _ error) {
	names, err := d.files().List(dir)
	for _, name := range names {
		if f, ok := logarchive.Parse(name); ok {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b logarchive.File) int { return cmp.Compare(a.Segment, b.Segment) })
	return files, err
}
