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

// servedFor is how long a snapshot is kept after one of its chunks was requested, because the requester may ask for
// more.
const servedFor = time.Minute

// Collect removes the snapshots that are no longer needed. If a removal fails, a later call retries it.
func (f *Files) Collect(now time.Duration) error { return f.CollectBefore(now, 0) }

// CollectBefore is like [Files.Collect], but also removes the snapshots that end before the given index, even if fewer than
// Options.Keep are left. It never removes the newest intact snapshot.
func (f *Files) CollectBefore(now time.Duration, oldest raft.Index) error {
	return f.collect(now, oldest, func(*published) {})
}

// collect implements CollectBefore. It passes each snapshot to the callback just before removing that snapshot.
func (f *Files) collect(now time.Duration, oldest raft.Index, before func(*published)) error {
	f.changes.Lock()
	defer f.changes.Unlock()
	err := errors.Join(f.removeOld(), f.removeLeftovers())
	for _, snap := range f.unlistSurplus(now, oldest) { // a failed removal must not prevent the others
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

// unlistSurplus removes the snapshots that are no longer needed from f.published, and returns them. It keeps the newest
// snapshots until it has Options.Keep intact ones or has passed the index oldest, and any older snapshot that is in use.
func (f *Files) unlistSurplus(now time.Duration, oldest raft.Index) (surplus []*published) {
	f.mu.Lock()
	defer f.mu.Unlock()
	sound, kept := 0, f.published[:0:0]
	for _, snap := range f.published {
		inUse := snap.users > 0 || (snap.servedAt >= 0 && now < snap.servedAt+servedFor)
		isExpired := sound > 0 && snap.last.Index < oldest
		if (sound >= f.o.Keep || isExpired) && !inUse {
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

// discard deletes a snapshot's directory. The caller has moved the snapshot's records from f.published to the first
// argument. If the directory survives, discard puts them back.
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

// remove removes the directory of a snapshot. It first renames the directory durably, so that a crash never leaves an
// incomplete directory under a snapshot's name.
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

// collectInstalls removes abandoned snapshot downloads, unless they are newer than every local snapshot.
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

// removeInstalls removes the directory of each unfinished snapshot download for which the callback returns true.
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
