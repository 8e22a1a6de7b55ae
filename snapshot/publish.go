package snapshot

import (
	"fmt"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// publish renames a finished directory, whose files are synced, to the snapshot's final name.
//
// Invariant: a directory named snap-... has a durable manifest, and all files in the manifest are
// there and durable. Other snapshots are not touched before this one is durable.
func (f *Files) publish(dir string, m *manifest) (raft.SnapshotMeta, error) {
	invariant.Check(m.raw != nil, "a manifest is complete before it is published",
		uint64(m.last.Index))
	f.changes.Lock()
	defer f.changes.Unlock()
	name := publishedName(m.last, m.mark)
	target := path.Join(f.dir, name)
	// Discard the new snapshot if an equivalent one was published in the meantime.
	if snap := f.acquireSuperseding(m); snap != nil {
		defer f.release(snap)
		return snap.manifest.meta(), failed("remove "+dir, f.removeTree(dir))
	}
	if err := f.files.SyncDir(dir); err != nil {
		return raft.SnapshotMeta{}, failed("sync "+dir, err)
	}
	// If the target directory exists, it holds a damaged snapshot. Remove it first.
	if _, err := f.files.List(target); err == nil {
		if err := f.discard(f.unlist(name), name); err != nil {
			return raft.SnapshotMeta{}, err
		}
	}
	if err := f.files.Rename(dir, target); err != nil {
		return raft.SnapshotMeta{}, failed("publish "+target, err)
	}
	if err := f.files.SyncDir(f.dir); err != nil {
		// The snapshot may not be durable, so it must not be used. List it as damaged, so that Collect removes it in its turn.
		f.unlist(name)
		f.list(&published{last: m.last, name: name, manifest: m, damaged: true, servedAt: -1})
		return raft.SnapshotMeta{}, failed("sync "+f.dir, err)
	}
	f.unlist(name)
	f.list(&published{last: m.last, name: name, manifest: m, servedAt: -1})
	return m.meta(), nil
}

// list inserts snapshots into f.published, and keeps it sorted with the newest first.
func (f *Files) list(snaps ...*published) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.published = append(f.published, snaps...)
	slices.SortFunc(f.published, newestFirst)
}

// unlist removes the snapshots with this name, including damaged ones, from f.published, and returns them.
func (f *Files) unlist(name string) (unlisted []*published) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.published = slices.DeleteFunc(f.published, func(snap *published) bool {
		if snap.name == name {
			unlisted = append(unlisted, snap)
		}
		return snap.name == name
	})
	return unlisted
}

// makeEmpty makes an empty directory for an unfinished snapshot.
func (f *Files) makeEmpty(name string) (dir string, err error) {
	dir = path.Join(f.dir, name)
	f.leftovers.forget(dir)
	if _, err := f.files.List(dir); err == nil {
		if err := f.removeTemporary(dir); err != nil {
			return "", failed("remove "+dir, err)
		}
	}
	return dir, failed("create "+dir, f.files.MkdirAll(dir))
}

// begin sets a busy flag (f.writing or f.installing), or fails if it is already set. This allows at most one writer and
// one installation at a time. Files.end clears the flag.
func (f *Files) begin(active *bool, what string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if *active {
		return fmt.Errorf("snapshot: %w: another snapshot is being %s", raft.ErrBusy, what)
	}
	*active = true
	return nil
}

func (f *Files) end(active *bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*active = false
}
