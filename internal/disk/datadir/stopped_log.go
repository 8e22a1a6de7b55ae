package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file has all that the tools for a stopped member do differently for the default log and for a bbolt log. Everything
// else works through logmanager.Store.

func (d Dir) hasBoltLog() bool { return d.Places.Log.Kind == location.Bolt }

// ownLogOwner is like logOwner, but fails if a log in another place than the default belongs to another member than the
// directory does.
func (d Dir) ownLogOwner() (cluster string, id raft.PeerID, err error) {
	if cluster, id, err = d.logOwner(); err != nil || d.Places.Log.Kind == "" {
		return cluster, id, err
	}
	if record, _ := d.loadStores(); record.Peer != "" && record.Peer != id {
		return "", "", fmt.Errorf("%w: %s is the log of %s, but %s is the directory of %s", raft.ErrWrongCluster, d.logPath(), id,
			d.Path, record.Peer)
	}
	return cluster, id, nil
}

// logOwner returns the cluster and the peer that the log names.
func (d Dir) logOwner() (cluster string, id raft.PeerID, err error) {
	if !d.hasBoltLog() {
		return logmanager.OwnerOf(d.logPath())
	}
	if info, err := os.Stat(d.logPath()); err != nil {
		return "", "", err
	} else if info.Size() == 0 {
		return "", "", fmt.Errorf("%w: %s is empty", fs.ErrNotExist, d.logPath())
	}
	return d.Bolt.OwnerOf(d.logPath())
}

// openStoredLog opens the existing log of d.Member.
func (d Dir) openStoredLog() (logmanager.Store, error) {
	if d.hasBoltLog() {
		return d.Bolt.Open(d.logPath(), d.ReadOnly)
	}
	segments, err := d.OpenLog()
	if err != nil {
		return nil, err
	}
	return segments, nil
}

// onlyGroup returns the group whose log is in a store. A start under another name leaves a second group without entries,
// which does not count.
func (d Dir) onlyGroup(store logmanager.Store) (raft.GroupID, error) {
	groups, err := location.Of(store).Groups()
	if err != nil {
		return "", err
	}
	if len(groups) > 1 {
		groups = slices.DeleteFunc(groups, func(g raft.GroupID) bool { return !hasEntries(store, g) })
	}
	switch len(groups) {
	case 0:
		return "", fmt.Errorf("%w: the log in %s is empty", fs.ErrNotExist, d.logPath())
	case 1:
		return groups[0], nil
	}
	return "", fmt.Errorf("the log in %s has %d groups, expected one", d.logPath(), len(groups))
}

// hasEntries reports whether a group's log has an entry from a leader, or is too damaged to tell.
func hasEntries(store logmanager.Store, group raft.GroupID) bool {
	stored, err := store.Load(group)
	return err != nil || stored.Last.Term > 0
}

// mayHaveEntries reports whether there is a log in a place that is not known to be empty.
func (d Dir) mayHaveEntries(p location.Place) bool {
	switch p.Kind {
	case location.Memory:
		return false
	case location.Directory:
		return hasSegments(p.Path) && !d.isEmptyLog(p)
	case location.Bolt:
		info, err := os.Stat(p.Path)
		return !isMissing(err) && (err != nil || info.Size() > 0) && !d.isEmptyLog(p)
	}
	return true
}

func hasSegments(path string) bool {
	names, _ := vfs.OS().List(path)
	return slices.ContainsFunc(names, segmentFile.MatchString)
}

// isEmptyLog reports whether the log in a place can be read, and has no entry from a leader.
func (d Dir) isEmptyLog(p location.Place) bool {
	d = Dir{Places: Places{Log: p}, ReadOnly: true, Bolt: d.Bolt}
	if d.hasBoltLog() && d.Bolt == nil {
		return false
	}
	var err error
	if d.Member.Cluster, d.Member.ID, err = d.logOwner(); err != nil {
		return false
	}
	store, err := d.openStoredLog()
	if err != nil {
		return false
	}
	defer store.Close()
	groups, err := location.Of(store).Groups()
	return err == nil && !slices.ContainsFunc(groups, func(g raft.GroupID) bool { return hasEntries(store, g) })
}

// copyStoredLog copies the log into a new directory. The caller must have the log open, so that no member changes it.
func (d Dir) copyStoredLog(to string) error {
	if !d.hasBoltLog() {
		return copyLog(d.logPath(), to)
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if err := copyFile(d.logPath(), filepath.Join(to, filepath.Base(d.logPath()))); err != nil {
		return err
	}
	return errors.Join(vfs.OS().SyncDir(to), vfs.OS().SyncDir(filepath.Dir(to)))
}

// ScanLog is [logmanager.Scan] for the log of a stopped member or Host. A bbolt log keeps no history of its writes, so
// ScanLog reports its hard state and its entries, without offsets.
func (d Dir) ScanLog(visit func(*logmanager.Record) error) error {
	if e := d.locate(); e != nil && len(e.Logs) > 0 {
		return e
	}
	return d.scanLog(visit)
}

func (d Dir) scanLog(visit func(*logmanager.Record) error) (err error) {
	if !d.hasBoltLog() {
		return logmanager.Scan(d.logPath(), visit)
	}
	d.ReadOnly = true
	store, err := d.openStoredLog()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	group, err := d.onlyGroup(store)
	if err != nil {
		return err
	}
	stored, err := store.Load(group)
	if err != nil {
		return err
	}
	r := logmanager.Record{Kind: logmanager.RecordHardState, File: d.logPath(), Group: group, HardState: stored.HardState}
	if err := visit(&r); err != nil {
		return err
	}
	return visitEntries(store, group, stored.Base.Index+1, stored.Last.Index, func(e *raft.Entry) error {
		return visit(&logmanager.Record{Kind: logmanager.RecordEntry, File: d.logPath(), Group: group, Entry: *e})
	})
}

// readBytes is how much of the log is in memory at a time.
const readBytes = 1 << 20

// visitEntries calls visit for the entries from first to last, inclusive, and returns visit's first error.
func visitEntries(store logmanager.Store, group raft.GroupID, first, last raft.Index, visit func(*raft.Entry) error) error {
	var entries []raft.Entry
	for ; first <= last; first += raft.Index(len(entries)) {
		var err error
		if entries, err = store.Read(group, first, last, readBytes, entries[:0]); err != nil {
			return err
		}
		for i := range entries {
			if err := visit(&entries[i]); err != nil {
				return err
			}
		}
	}
	return nil
}
