package snapshotter

import (
	"sync"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// WitnessStore returns a [member.WitnessStore] in which installations and the witness's own snapshots wait for each other.
// Both write only metadata.
func WitnessStore(s snapshot.Store) snapshot.Store {
	return member.WitnessStore(serialStore{s, make(chan struct{}, 1)})
}

// serialStore waits for the end of the previous writer, where another store would return raft.ErrBusy.
type serialStore struct {
	snapshot.Store
	writing chan struct{}
}

func (s serialStore) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	s.writing <- struct{}{}
	release := sync.OnceFunc(func() { <-s.writing })
	var w snapshot.Writer
	defer func() {
		if w == nil { // a user's store may also panic
			release()
		}
	}()
	created, err := s.Store.Create(meta)
	if err == nil {
		w = serialWriter{created, release}
	}
	return w, err
}

type serialWriter struct {
	snapshot.Writer
	release func()
}

func (w serialWriter) Commit() (raft.SnapshotMeta, error) {
	defer w.release()
	return w.Writer.Commit()
}

func (w serialWriter) Abort() {
	defer w.release()
	w.Writer.Abort()
}
