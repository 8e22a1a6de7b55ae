//go:build go1.27

package raft

import (
	"io"
	"os"
	"reflect"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// scratch is a jraft snapshot store that ends with the process. Backups are copied through it, to convert them to the format
// that raftctl and node.Import read. The program's SnapshotStore can't serve for that, because a snapshot can be read only
// after it has been published.
type scratch struct{ *snapshot.Files }

// newScratch returns an empty store. hashicorp/raft needs no temporary directory, and a container may have only its data
// volume. So the store is in the first of these that is usable: the temporary directory, the directory of the snapshots, memory.
func (s *snapshotStore) newScratch() (scratch, error) {
	files, err := snapshot.OpenTemp(os.TempDir(), s.owner)
	if store, ok := s.store.(*FileSnapshotStore); ok && err != nil {
		// The store has no method that returns its directory.
		files, err = snapshot.OpenTemp(reflect.ValueOf(store).Elem().FieldByName("path").String(), s.owner)
	}
	if err != nil {
		s.owner.Logger.Warn("raft: a backup is copied through memory; to save that memory, set TMPDIR to a writable directory", "error", err)
		files, err = snapshot.OpenMemory(s.owner)
	}
	return scratch{files}, err
}

func (s scratch) remove() {
	_ = s.Close() // the content is no longer needed
}

func (s *snapshotStore) copyToScratch(
	meta jraft.SnapshotMeta, content io.Reader,
) (scratch, jraft.SnapshotMeta, error) {
	dir, err := s.newScratch()
	if err != nil {
		return dir, meta, err
	}
	w, err := dir.Create(meta)
	if err == nil {
		if _, err = io.Copy(w, content); err == nil {
			meta, err = w.Commit()
		}
		w.Abort()
	}
	if err != nil {
		dir.remove()
	}
	return dir, meta, err
}
