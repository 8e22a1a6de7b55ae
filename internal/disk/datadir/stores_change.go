package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file protects a standalone member whose options name another log than at its last start. It has two rules:
//
//   - A member with an empty log founds no group while its earlier log exists. It may still get the data from a leader.
//   - A member refuses a log that ends before a position that its other log has reached. It would have forgotten votes and
//     entries, and a majority of such members would silently return to an old state.

// lockFile is the name of the lock in the directories of a log and of snapshots.
const lockFile = "LOCK"

// StoreTracker compares the stores of a starting member with its directory's record, and keeps the record up to date.
type StoreTracker struct {
	dir Dir
	// before is the record at the start. For a directory without a record, it has what the files show.
	before storesRecord
	// saved is the content of the file, or zero.
	saved storesRecord
	now   storesRecord
	// isBeforeRecorded is set if before comes from the file.
	isBeforeRecorded bool
}

// TrackStores must be called before the member opens the stores in its directory, because that creates them. The argument
// has the stores that came with the options.
func (d Dir) TrackStores(given Stores) *StoreTracker {
	t := &StoreTracker{dir: d, now: d.recordOf(given)}
	if d.Path == "" {
		return t
	}
	stored, err := d.loadStores()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Logger.Warn("raft: the record of where this member keeps its log can't be read, and is written again; no data is "+
			"lost", "error", err)
	}
	// Members that have both stores of their own may share a directory, and then overwrite each other's records.
	isOfOtherGroup := given.Log != nil && given.Snapshots != nil && stored.Log.Group != t.now.Log.Group &&
		!stored.Log.Is(t.now.Log.Place)
	if err == nil && stored.Peer == d.Member.ID && !isOfOtherGroup {
		t.before, t.saved, t.isBeforeRecorded = stored, stored, true
	} else if given.Log == nil && errors.Is(err, fs.ErrNotExist) && d.hasRunWithoutLog() {
		t.before.Log = groupLog{location.Place{Kind: location.Custom}, d.Member.Group}
	}
	return t
}

// recordOf returns the record for a member with the given stores.
func (d Dir) recordOf(given Stores) storesRecord {
	r := storesRecord{Peer: d.Member.ID, Log: groupLog{d.defaultPlace(logDir), d.Member.Group}, Snapshots: d.defaultPlace(snapshotDir)}
	if given.Log != nil {
		r.Log.Place = unwrapped(location.Of(given.Log).Place, r.Log.Place)
	}
	if given.Snapshots != nil {
		r.Snapshots = unwrapped(location.Of(given.Snapshots).Place, r.Snapshots)
	}
	return r
}

// defaultPlace returns the place of one of the default stores, or zero if the member has no directory.
func (d Dir) defaultPlace(store string) location.Place {
	if d.Path == "" {
		return location.Place{}
	}
	return location.Place{Kind: location.Directory, Path: location.Absolute(filepath.Join(d.Path, store))}
}

// unwrapped returns the default place for a custom store that wraps the default one, and otherwise the store's own place.
// The member has not opened the default store itself, so if that is locked, the program has opened it.
func unwrapped(own, byDefault location.Place) location.Place {
	if own.Kind != location.Custom || byDefault.Path == "" {
		return own
	}
	lock, err := vfs.ReadOnly().Lock(filepath.Join(byDefault.Path, lockFile), "")
	if errors.Is(err, vfs.ErrLocked) {
		return byDefault
	}
	if err == nil {
		_ = lock.Close() // nothing was written
	}
	return own
}

// hasRunWithoutLog reports whether a member has opened the directory's snapshots, but never its log. Releases that write no
// record leave such a directory if Options.Store is set.
func (d Dir) hasRunWithoutLog() bool {
	_, err := os.Stat(filepath.Join(d.Path, snapshotDir, lockFile))
	return err == nil && !d.HasLog()
}

// CheckResumed returns an error if the member's log has been superseded. It is for a log that has entries from a leader.
// The arguments are that log's store, its last entry, and its configuration.
func (t *StoreTracker) CheckResumed(store logmanager.Store, last raft.LogID, c *raft.Configuration) error {
	before, own := &t.before, t.positionOf(last, c)
	if before.Log.is(t.now.Log) {
		t.now.Earlier, t.now.IsNew, t.now.Reached = before.Earlier, before.IsNew, before.Reached
		return nil
	}
	if t.isSuperseded(store, own) {
		return fmt.Errorf("%w: the log in %v is outdated: this member has since kept its log in %v, which has reached entry "+
			"%v. Set Options.Store as it was. To change the store, delete the outdated log and this member's snapshots, "+
			"on one member at a time: the others bring it up to date. To use the outdated log all the same, and lose the "+
			"later writes, delete %s", raft.ErrLostLog, t.now.Log.Place, t.lastUsedLog().Place, before.Reached.last(),
			t.dir.storesPath())
	}
	t.now.Reached, t.now.IsNew = own, t.isBeforeRecorded
	if last := t.lastUsedLog(); t.isBeforeRecorded && !last.is(t.now.Log) {
		t.now.Earlier = last
	}
	return nil
}

// isSuperseded reports whether a log that ends at own is older than the recorded log.
func (t *StoreTracker) isSuperseded(store logmanager.Store, own logPosition) bool {
	reached, last := t.before.Reached, t.lastUsedLog()
	if reached.Group != own.Group {
		return false
	}
	if own.isOfOtherGroup(reached) {
		return !last.is(t.now.Log) && t.exists(last, store)
	}
	return own.last().Less(reached.last())
}

// lastUsedLog returns the recorded log, or its predecessor if the group does not depend on the recorded log yet.
func (t *StoreTracker) lastUsedLog() groupLog {
	if t.before.IsNew {
		return cmp.Or(t.before.Earlier, t.before.Log)
	}
	return t.before.Log
}

func (t *StoreTracker) positionOf(last raft.LogID, c *raft.Configuration) logPosition {
	return logPosition{Group: t.now.Log.Group, Term: last.Term, Index: last.Index, Life: c.Life, Origin: c.Origin}
}

// EarlierLog is a log that a member has left behind.
type EarlierLog struct {
	// Where names the log in a sentence.
	Where string
	// Removal says how to give the log up.
	Removal string
}

// FindEarlierLog returns a log that keeps the member from founding a group, or nil. It is for a member whose own log, in
// the given store, has no entry from a leader.
func (t *StoreTracker) FindEarlierLog(store logmanager.Store) *EarlierLog {
	t.now.IsNew, t.now.Reached = true, t.before.Reached
	for _, l := range t.possibleLogs(store) {
		if l.Kind == "" || l.is(t.now.Log) || !t.exists(l, store) {
			continue
		}
		t.now.Earlier = l
		found := &EarlierLog{Where: "in " + l.String(), Removal: "delete " + l.Path}
		switch {
		case l.Is(t.now.Log.Place):
			found.Where = fmt.Sprintf("of the group %q in %v", l.Group, l.Place)
			found.Removal = "give it an empty store"
		case l.Kind == location.Custom:
			found.Removal = "delete that log and " + t.dir.storesPath()
		}
		return found
	}
	return nil
}

// possibleLogs lists the logs that the member may have used before. The list may have zero values.
func (t *StoreTracker) possibleLogs(store logmanager.Store) []groupLog {
	logs := []groupLog{t.lastUsedLog(), t.before.Log}
	// Nothing shows when a custom store is deleted, so such a log counts only until its successor has the data.
	if t.before.Earlier.Kind != location.Custom {
		logs = append(logs, t.before.Earlier)
	}
	logs = append(logs, groupLog{t.dir.defaultPlace(logDir), t.now.Log.Group})
	if list := location.Of(store).Groups; list != nil {
		groups, _ := list() // the member's own Load has just verified the store
		for _, g := range groups {
			logs = append(logs, groupLog{t.now.Log.Place, g})
		}
	}
	return logs
}

// exists reports whether a log has entries from a leader, or may have.
func (t *StoreTracker) exists(l groupLog, own logmanager.Store) bool {
	if l.Is(t.now.Log.Place) {
		return hasEntries(own, l.Group)
	}
	return t.dir.mayHaveEntries(l.Place)
}

// Save writes the record, if it has changed. Call it after CheckResumed or FindEarlierLog. A member must start even on a
// full disk, so a failure is only logged.
func (t *StoreTracker) Save() {
	isVolatile := t.now.Log.Kind == location.Memory && t.now.Snapshots.Kind == location.Memory
	if t.dir.Path == "" || t.now == t.saved || (isVolatile && !t.isBeforeRecorded) {
		return
	}
	var err error
	if t.saved == (storesRecord{}) {
		err = t.dir.files().MkdirAll(t.dir.Path) // a member with stores of its own may lack the directory
	}
	if err == nil {
		err = t.dir.saveStores(t.now)
	}
	if err != nil {
		t.dir.Logger.Warn("raft: this member can't record where it keeps its log, so it may not notice a later change of "+
			"Options.Store; check the disk, and the permissions of Options.Dir", "error", err)
		return
	}
	t.saved = t.now
}

// IsNew reports whether the member's log is empty, or another one than before, so that [StoreTracker.Settle] is due.
func (t *StoreTracker) IsNew() bool { return t.now.IsNew }

// Settle records that the group depends on the member's new log, which ends with last. That supersedes all other logs.
func (t *StoreTracker) Settle(last raft.LogID, c *raft.Configuration) {
	t.now.IsNew, t.now.Reached = false, t.positionOf(last, c)
	t.Save()
}

// SnapshotsOutside returns the place of the snapshots, unless emptying the member's directory removes them.
func (t *StoreTracker) SnapshotsOutside() (_ location.Place, ok bool) {
	_, isInside := t.dir.relative(t.now.Snapshots.Path)
	return t.now.Snapshots, !isInside
}
