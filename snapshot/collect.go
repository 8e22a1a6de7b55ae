package snapshot

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// servedFor is how long a snapshot is kept after one of its chunks was requested: until then the
// requester may want more.
const servedFor = time.Minute

// Collect removes the snapshots that are no longer needed. What it can't remove because of an error
// is removed by a later call.
func (f *Files) Collect(now time.Duration) error { return f.collect(now, func(*published) {}) }

// collect calls before with each snapshot that it is about to remove.
func (f *Files) collect(now time.Duration, before func(*published)) error {
	f.changes.Lock()
	defer f.changes.Unlock()
	err := f.removeOld()
	for _, snap := range f.unlistSurplus(now) { // one that can't be removed must not keep the others
		before(snap)
		err = errors.Join(err, f.discard([]*published{snap}, snap.name))
	}
	return errors.Join(err, f.collectInstalls())
}

// removeOld finishes removals that an error has interrupted.
func (f *Files) removeOld() error {
	names, _, err := f.listOwn()
	for _, name := range names {
		if strings.HasPrefix(name, oldPrefix) {
			err = errors.Join(err, failed("remove "+name, f.removeTree(path.Join(f.dir, name))))
		}
	}
	return err
}

// unlistSurplus removes from f.published what is older than the newest Keep sound snapshots and not
// in use, and returns it.
func (f *Files) unlistSurplus(now time.Duration) (surplus []*published) {
	f.mu.Lock()
	defer f.mu.Unlock()
	sound, kept := 0, f.published[:0:0]
	for _, snap := range f.published {
		inUse := snap.users > 0 || snap.servedAt >= 0 && now < snap.servedAt+servedFor
		if sound >= f.o.Keep && !inUse {
			surplus = append(surplus, snap)
			continue
		}
		kept = append(kept, snap)
		if !snap.damaged {
			sound++
		}
	}
	f.published = kept
	return surplus
}

// discard removes the directory of a snapshot. The caller has unlisted it, maybe with others. After
// an error those that still have their directories are listed again.
func (f *Files) discard(unlisted []*published, name string) error {
	err := f.remove(name)
	if err != nil {
		f.list(slices.DeleteFunc(unlisted, func(snap *published) bool {
			_, err := f.files.List(path.Join(f.dir, snap.name))
			return errors.Is(err, fs.ErrNotExist)
		})...)
	}
	return err
}

// remove removes the directory of a snapshot. It first renames it, durably, so that a directory
// with the name of a snapshot has all its files at any time.
func (f *Files) remove(name string) error {
	from, to := path.Join(f.dir, name), path.Join(f.dir, oldPrefix+name)
	if err := f.files.Rename(from, to); err != nil {
		return failed("remove "+from, err)
	}
	if err := f.files.SyncDir(f.dir); err != nil {
		return failed("sync "+f.dir, err)
	}
	return failed("remove "+from, f.removeTree(to))
}

// collectInstalls removes abandoned installs of snapshots that are not newer than the newest one
// here.
func (f *Files) collectInstalls() error {
	newest, ok := f.Newest()
	f.mu.Lock()
	active := f.installing
	f.mu.Unlock()
	if active || !ok {
		return nil
	}
	return f.removeInstalls(func(name string, last raft.LogID) bool {
		return last.Index <= newest.Last.Index
	})
}

// removeInstalls removes the directories of the installs for which useless returns true.
func (f *Files) removeInstalls(useless func(name string, last raft.LogID) bool) error {
	names, _, err := f.listOwn()
	if err != nil {
		return err
	}
	for _, name := range names {
		last, ok := parseName(installPrefix, name)
		if ok && useless(name, last) {
			if err := f.removeTree(path.Join(f.dir, name)); err != nil {
				return failed("remove "+name, err)
			}
		}
	}
	return nil
}
