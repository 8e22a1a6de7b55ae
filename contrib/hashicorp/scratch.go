//go:build go1.27

package raft

import (
	"io"
	"os"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// scratch is a jraft snapshot store that ends with the process. Backups are copied through it, to convert them to the format
// that raftctl and node.Import read. The program's SnapshotStore can't serve for that, because a snapshot can be read only
// after it has been published.
type scratch struct{ *snapshot.Files }

// newScratch returns an empty store. hashicorp/raft needs no temporary directory, and a container may have only its data
// volume. So the store is in memory if the temporary directory is not usable.
func (s *snapshotStore) newScratch() (scratch, error) {
	files, err := snapshot.OpenTemp(os.TempDir(), s.owner)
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
