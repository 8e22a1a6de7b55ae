package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Stores are custom stores that a member uses instead of those in its data directory. Either may be nil.
type Stores struct {
	Log       logmanager.Store
	Snapshots snapshot.Store
}

// importer is a snapshot store that can import the backups that it exports.
type importer interface {
	snapshot.Store
	Import(r io.Reader) (raft.SnapshotMeta, error)
}

var errOccupied = errors.New("is not empty: it holds the data of a member; move that away, or " +
	"import elsewhere")

// Import creates the data of a member of a new group, from an exported snapshot and the group's initial configuration.
// It writes only to the subdirectories that the member uses, so the directory may be a mount point, and may hold other
// files.
//
// The snapshot is written first, and one write to the log completes the import. After a crash in between, the member
// refuses to start, because it has a snapshot and no log. Repeating the import then completes it.
func (d Dir) Import(own Stores, first raft.Configuration, r io.Reader) (raft.SnapshotMeta, error) {
	if _, ok := own.Snapshots.(importer); !ok && own.Snapshots != nil {
		return raft.SnapshotMeta{}, fmt.Errorf("%w: the store of snapshots, a %T, has no method "+
			"Import like that of snapshot.Files; start a new group, and call Restore",
			errors.ErrUnsupported, own.Snapshots)
	}
	if err := message.CheckSize(first, message.MaxDecodedSize); err != nil {
		return raft.SnapshotMeta{}, err
	}
	if err := d.checkNoState(); err != nil {
		return raft.SnapshotMeta{}, err
	}
	var undo []func() error
	if own.Log == nil {
		undo = append(undo, d.undoer(logDir))
	}
	if own.Snapshots == nil {
		undo = append(undo, d.undoer(snapshotDir))
	}
	_, missing := d.files().List(d.Path)
	meta, err := d.importInto(own, d.TrackStores(own), first, r)
	if err == nil {
		return meta, nil
	}
	// Clean up after the failed import, unless another process has locked the directory and so owns its files.
	if !errors.Is(err, vfs.ErrLocked) {
		for _, f := range undo {
			err = errors.Join(err, f())
		}
		if errors.Is(missing, fs.ErrNotExist) {
			// Ignore the error, because the import may have failed before it created the directory.
			_ = d.files().Remove(d.Path)
		}
	}
	return raft.SnapshotMeta{}, err
}

// checkNoState returns an error if the directory has a state on disk. A member would take that state for the result of a
// new log's first entries, and skip those.
func (d Dir) checkNoState() error {
	if d.HasState() {
		return fmt.Errorf("%s %w (it has a state on disk, in %s)", d.Path, errOccupied, d.StatePath())
	}
	return nil
}

func (d Dir) importInto(
	s Stores, tracker *StoreTracker, first raft.Configuration, r io.Reader,
) (meta raft.SnapshotMeta, err error) {
	logName, snapshotsName := "the store of the log", "the store of snapshots"
	if s.Log == nil {
		logName = d.Path
		if s.Log, err = d.OpenLog(); err != nil {
			return meta, d.explainOpen(err)
		}
		defer func() { err = errors.Join(err, s.Log.Close()) }()
	}
	stored, err := s.Log.Load(d.Member.Group)
	if err != nil {
		return meta, err
	}
	if !stored.Empty() || stored.HardState.Incarnation != 0 {
		return meta, fmt.Errorf("%s %w", logName, errOccupied)
	}
	if s.Snapshots == nil {
		snapshotsName = d.Path
		if s.Snapshots, err = d.OpenSnapshots(); err != nil {
			return meta, d.explainOpen(err)
		}
		defer func() { err = errors.Join(err, s.Snapshots.Close()) }()
	}
	if r, err = BackupForStore(s.Snapshots, d.Member, r); err != nil {
		return meta, err
	}
	imported := message.Imported
	r, held, err := peekHeld(r)
	if err != nil {
		return meta, err
	} else if held {
		imported = message.ImportedHeld
	}
	// Replace the configuration in the backup with the new group's. Members that join later install this snapshot, and
	// must not get the old group's members from it.
	var old raft.Configuration
	r, err = snapshot.ReconfigureExport(r, func(backup raft.SnapshotMeta) raft.Configuration {
		old, first = backup.Configuration, imported(first, backup)
		return first
	})
	if err != nil {
		return meta, err
	}
	meta, found := s.Snapshots.Newest()
	if !found {
		meta, err = s.Snapshots.(importer).Import(r)
	} else if differs := s.Snapshots.Export(comparer{r}, meta.Last); differs != nil {
		err = fmt.Errorf("%s %w (%v)", snapshotsName, errOccupied, differs)
	}
	if err != nil {
		return meta, err
	}
	// Report the backup's original configuration to the caller, not the one that the import has substituted.
	meta.Configuration = old
	if err := d.importLog(s.Log, first, meta); err != nil {
		return meta, err
	}
	tracker.Settle(meta.Last, &first)
	return meta, nil
}

// peekHeld reports whether the backup in r has the flag format.TypedHeld, which suspends background work after a
// restore. It consumes the start of r, so it also returns a reader for the whole backup.
func peekHeld(r io.Reader) (whole io.Reader, held bool, err error) {
	// Call ReconfigureExport only to advance r past the backup's header. Keep a copy of the bytes read.
	var consumed bytes.Buffer
	unchanged := func(backup raft.SnapshotMeta) raft.Configuration { return backup.Configuration }
	if _, err := snapshot.ReconfigureExport(io.TeeReader(r, &consumed), unchanged); err != nil {
		return nil, false, err
	}
	head, err := io.ReadAll(io.LimitReader(r, int64(format.TypedHeadBytes)))
	// Tolerate a truncated backup here. The import reports it later, when it reads the whole backup.
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, false, fmt.Errorf("read the backup: %w", err)
	}
	flags, _ := format.TypedFlags(head)
	return io.MultiReader(&consumed, bytes.NewReader(head), r), flags&format.TypedHeld != 0, nil
}

// explainOpen rewords an error about existing data in the directory, so that it is not mistaken for an error about the
// backup.
func (d Dir) explainOpen(err error) error {
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("%s %w (%w)", d.Path, errOccupied, err)
	case errors.Is(err, raft.ErrWrongCluster), errors.Is(err, raft.ErrCorrupt):
		return fmt.Errorf("%s %w (%v)", d.Path, errOccupied, err)
	}
	return err
}

// comparer is a writer that fails unless the written bytes equal those that r returns.
type comparer struct{ r io.Reader }

// Write implements io.Writer.
func (c comparer) Write(p []byte) (int, error) {
	want := make([]byte, len(p))
	if _, err := io.ReadFull(c.r, want); err != nil {
		return 0, err
	}
	if !bytes.Equal(p, want) {
		return 0, errors.New("the snapshot differs from the backup")
	}
	return len(p), nil
}

// importLog creates a log that continues after the snapshot. Its only entry is the new configuration. That entry is the
// same on every member, as if a leader of the next term had sent it (§5.3, Log Matching).
func (d Dir) importLog(s logmanager.Store, first raft.Configuration, meta raft.SnapshotMeta) error {
	term, index := meta.Last.Term+1, meta.Last.Index+1
	entry, _ := raft.MakeEntry(nil, term, index, raft.EntryConfiguration,
		raft.EncodeConfiguration(first))
	// Each member votes for itself, so that it can't elect another in the new term. Even a sole voter must, because the
	// core takes a missing vote to mean that the group was bootstrapped elsewhere.
	hard := raft.HardState{Term: term, Vote: d.Member.ID}
	return s.Write([]logmanager.Write{{
		Seq: 1, Group: d.Member.Group, HardState: &hard, Reset: meta.Last, Entries: []raft.Entry{entry},
	}})
}

// undoer returns a function that removes the files added to a store's directory from now on. If the directory may
// already hold data, the function does nothing.
func (d Dir) undoer(store string) func() error {
	files, dir := d.files(), filepath.Join(d.Path, store)
	before, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return func() error { return removeAll(files, dir) }
	}
	if err != nil || slices.ContainsFunc(before, isData) {
		return func() error { return nil }
	}
	return func() error {
		names, err := files.List(dir)
		for _, name := range names {
			if isData(name) {
				err = errors.Join(err, removeAll(files, filepath.Join(dir, name)))
			}
		}
		return err
	}
}

// removeAll removes a file, or a directory with all that it holds.
func removeAll(files vfs.FS, name string) error {
	// If name is a regular file, List fails, and there are no children to remove.
	inside, _ := files.List(name)
	for _, child := range inside {
		if err := removeAll(files, filepath.Join(name, child)); err != nil {
			return err
		}
	}
	if err := files.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
