package snapshot

import (
	"bytes"
	"errors"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a file that the disk has damaged from getting new checksums in the next snapshot. A linked file is the
// state machine's own, so the next snapshot would otherwise pass the damage on to backups and other members.
//
// A write changes the time of a file, and damage does not. So a program that overwrites its files in place is not affected,
// although AddFile forbids that. The exception is a write through a memory map, for which tmpfs keeps the old time.

var errDamagedSource = errors.New("the file has changed since an earlier snapshot, although its time shows no write. " +
	"If the program has changed the file, as through a memory map, touch the file to accept it, and let the program add " +
	"a copy. Otherwise check the disk. Once the other voters are healthy, start this member with an empty directory and " +
	"an empty state")

// linkedFile is a file that a snapshot may share with the state machine.
type linkedFile struct {
	stamp  vfs.Stamp
	sha256 []byte
}

// linkedFiles has the files of one snapshot by their names.
type linkedFiles map[string]linkedFile

// rememberLinked makes the files of a new snapshot those with which later snapshots are compared. It ignores a snapshot
// without files, such as a routine snapshot of an fsm.Durable.
func (f *Files) rememberLinked(files linkedFiles) {
	if len(files) > 0 {
		f.linked.Store(&files)
	}
}

// recallLinked remembers the files of the newest snapshot that has any, after a restart. A file that is newer than the
// manifest may have been overwritten, and matches no later file.
func (f *Files) recallLinked() {
	for _, snap := range f.published {
		if m := snap.manifest; m != nil && m.meta().Files > 0 {
			f.rememberLinked(f.stampFiles(m, path.Join(f.dir, snap.name, manifestName)))
			return
		}
	}
}

// stampFiles describes the files of a published snapshot that the state machine may link. [vfs.StampOf] explains newer.
func (f *Files) stampFiles(m *manifest, newer string) linkedFiles {
	files, dir := linkedFiles{}, path.Join(f.dir, publishedName(m.last, m.mark))
	for i, info := range m.files {
		if i == 0 || info.Name == sessionsName {
			continue
		}
		// Ignore errors. They only leave the file unchecked, and a reader of the snapshot reports them.
		if file, err := f.files.OpenRead(path.Join(dir, contentName(i))); err == nil {
			files[info.Name] = linkedFile{vfs.StampOf(file, newer), info.SHA256}
			_ = file.Close()
		}
	}
	return files
}

// noteLinked records a file that was linked from the given path. It returns an error if the disk has damaged that file.
func (w *writer) noteLinked(name, from string, file linkedFile) error {
	w.linked[name] = file
	earlier := w.store.linked.Load()
	if earlier == nil {
		return nil
	}
	was := (*earlier)[name]
	if !was.stamp.Matches(file.stamp) || bytes.Equal(was.sha256, file.sha256) {
		return nil
	}
	if slices.ContainsFunc(w.m.configuration.Voters, func(p raft.Peer) bool { return p.ID != w.store.o.Peer }) {
		return errDamagedSource
	}
	// The earlier snapshots share the damage. So without a new snapshot, the group could not even restart.
	w.store.o.Logger.Error("snapshot: the disk has damaged a file of the state, and no other voter has that state. "+
		"Snapshots and backups have the damage from now on: check the disk, and keep an earlier backup", "file", from)
	return nil
}
