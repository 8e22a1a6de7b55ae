package member

import (
	"errors"
	"io/fs"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// WitnessStore wraps a snapshot store for a witness, which keeps no state. Installing a snapshot downloads nothing, and
// writes a metadata-only snapshot with the same last entry and configuration.
//
// An installation thus needs the store's only writer, and must take turns with the witness's own snapshots.
func WitnessStore(s snapshot.Store) snapshot.Store { return witnessStore{s} }

type witnessStore struct{ snapshot.Store }

// Install implements snapshot.Store.
func (s witnessStore) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	return markInstallation{s.Store, raft.SnapshotMeta{
		Last: meta.Last, Configuration: meta.Configuration, State: meta.Last.Index, Mark: true,
	}}, nil
}

// markInstallation is a [snapshot.Installation] for a witness. It downloads nothing, and writes a snapshot that
// contains only metadata.
type markInstallation struct {
	store snapshot.Store
	mark  raft.SnapshotMeta
}

// Commit implements snapshot.Installation.
func (i markInstallation) Commit() (raft.SnapshotMeta, error) {
	w, err := i.store.Create(i.mark)
	if errors.Is(err, fs.ErrExist) { // an earlier attempt has already published the snapshot
		return i.mark, nil
	}
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	return w.Commit()
}

func (markInstallation) NextRequest() ([]byte, bool)   { return nil, false }
func (markInstallation) HandleReply(_, _ []byte) error { return nil }
func (markInstallation) Retry([]byte)                  {}
func (markInstallation) Err() error                    { return nil }
func (markInstallation) Bytes() int64                  { return 0 }
func (markInstallation) Done() bool                    { return true }
func (markInstallation) Close() error                  { return nil }
