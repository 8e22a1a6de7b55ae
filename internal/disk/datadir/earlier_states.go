package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// EarlierStates is the directory that has a subdirectory for each kept snapshot of a member on disk, with hard links to the
// files that its store had then. Such a snapshot has no state of its own. Only "inspect" reads the links.
type EarlierStates string

// EarlierStates returns the directory of the member's earlier states, which need not exist.
func (d Dir) EarlierStates() EarlierStates { return EarlierStates(d.StatePath() + ".earlier") }

// Path returns the directory for the snapshot with the given last entry.
func (e EarlierStates) Path(last raft.LogID) string {
	return filepath.Join(string(e), fmt.Sprintf("%d-%d", uint64(last.Index), uint64(last.Term)))
}

// Has reports whether a snapshot's state is kept.
func (e EarlierStates) Has(last raft.LogID) bool {
	_, err := os.Stat(e.Path(last))
	return err == nil
}

// incomplete is the name of a subdirectory while it is being filled or emptied.
func (e EarlierStates) incomplete() string { return filepath.Join(string(e), "incomplete") }

// Add keeps a snapshot's state. The function link must create and sync the directory that it is given.
func (e EarlierStates) Add(last raft.LogID, link func(dir string) error) error {
	if err := os.RemoveAll(e.incomplete()); err != nil || e.Has(last) {
		return err
	}
	if err := link(e.incomplete()); err != nil {
		return err
	}
	return os.Rename(e.incomplete(), e.Path(last))
}

// KeepOnly removes everything but the states of the given snapshots.
func (e EarlierStates) KeepOnly(snapshots []raft.SnapshotMeta) error {
	if err := os.RemoveAll(e.incomplete()); err != nil {
		return err
	}
	entries, err := os.ReadDir(string(e))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		dir := filepath.Join(string(e), entry.Name())
		if slices.ContainsFunc(snapshots, func(s raft.SnapshotMeta) bool { return e.Path(s.Last) == dir }) {
			continue
		}
		// The renaming keeps a crash from leaving half a state. It may fail on a full disk.
		if os.Rename(dir, e.incomplete()) == nil {
			dir = e.incomplete()
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
