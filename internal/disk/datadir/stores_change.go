package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file protects a standalone member whose options name another log than at its last start. It has two rules:
//
//   - A member with an empty log founds no group while its earlier log exists. It may still get the data from a leader.
//   - A member refuses a log that ends before a position that its other log has reached. It would have forgotten votes and
//     entries, and a majority of such members would silently return to an old state. Each start and stop records that position,
//     and so does the first new entry after a start.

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
	// isUnrecorded is set if the directory has neither a record nor a log, and the member keeps its snapshots there.
	isUnrecorded bool
	// hadUnrecordedLog is set if a release that writes no record has run the member, probably with the same store.
	hadUnrecordedLog bool
	// isOutdated is set if such a release has used the directory since the record was written.
	isOutdated bool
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
		!t.isInStore(stored.Log, given.Log)
	if err == nil && stored.Peer == d.Member.ID && !isOfOtherGroup {
		t.before, t.saved, t.isBeforeRecorded = stored, stored, true
		t.isOutdated = given.Snapshots == nil && vfs.HasLockVersion1(filepath.Join(d.Path, snapshotDir, lockFile))
	}
	t.isUnrecorded = errors.Is(err, fs.ErrNotExist) && given.Snapshots == nil && !d.HasLog()
	return t
}

// isInStore reports whether a recorded log is in the member's own store. Places without a path are equal for all stores of one
// type, so such a store must also have the log's entries.
func (t *StoreTracker) isInStore(l groupLog, own logmanager.Store) bool {
	return l.Is(t.now.Log.Place) && (l.Path != "" || hasEntries(own, l.Group))
}

// BeforeOpening must be called before a starting member opens its snapshots.
//
// A directory whose snapshots have been opened, but which has neither a log nor a record, is from a release that writes no
// record, and had Options.Store. A member that still has that option is assumed to have the same store, so that a new start
// at the upgrade works. So that no new directory looks the same after a failed start, such a directory gets its record first.
func (t *StoreTracker) BeforeOpening() {
	// A log without a path may be a volatile one, which is empty at each start.
	if !t.isUnrecorded || t.now.Log.Path == "" {
		return
	}
	_, err := os.Stat(filepath.Join(t.now.Snapshots.Path, lockFile))
	wasUsed, hasDefaultLog := err == nil, t.now.Log.Is(t.dir.defaultPlace(logDir))
	switch {
	case wasUsed && hasDefaultLog:
		t.before.Log = groupLog{location.Place{Kind: location.Custom}, t.now.Log.Group}
	case wasUsed:
		t.hadUnrecordedLog = true
	case !hasDefaultLog:
		t.now.IsNew = true
		t.Save()
	}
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
	if own.Kind == location.Custom && byDefault.Path != "" && isLocked(byDefault.Path) {
		return byDefault
	}
	return own
}

// isLocked reports whether the store in a directory is open.
func isLocked(dir string) bool {
	lock, err := vfs.ReadOnly().Lock(filepath.Join(dir, lockFile), "")
	if err == nil {
		_ = lock.Close() // nothing was written
	}
	return errors.Is(err, vfs.ErrLocked)
}

// CheckResumed returns an error if the member's log has been superseded. It is for a log that has entries from a leader.
// The arguments are that log's store, its last entry, and its configuration.
func (t *StoreTracker) CheckResumed(store logmanager.Store, last raft.LogID, c *raft.Configuration) error {
	before, own := &t.before, t.positionOf(last, c)
	if before.Log.is(t.now.Log) {
		t.now.Earlier, t.now.IsNew, t.now.Reached = before.Earlier, before.IsNew, before.Reached
		// The position may also fall. An operator who has put back an older log must be able to move that log later.
		if !before.IsNew || own.isOfOtherGroup(before.Reached) {
			t.now.Reached = own
		}
		return nil
	}
	if err := t.checkNotSuperseded(store, own); err != nil {
		return err
	}
	t.now.Reached, t.now.IsNew = own, t.isBeforeRecorded
	if last := t.lastUsedLog(); t.isBeforeRecorded && !last.is(t.now.Log) {
		t.now.Earlier = last
	}
	if t.isOutdated {
		// This start has erased the sign of the earlier release, so the record must not wait for the start to succeed.
		t.Save()
	}
	return nil
}

// CheckSnapshots returns an error if the snapshots are from another group than the log was at the member's last start or stop.
// It is for a log that has entries from a leader.
func (t *StoreTracker) CheckSnapshots(snapshots []raft.SnapshotMeta, log *logmanager.Stored) error {
	describesLog := t.before.Log.is(t.now.Log) && !t.before.IsNew && !t.isOutdated
	if !describesLog {
		return nil
	}
	return t.dir.checkRecordedLife(t.before.Reached.Life, snapshots, log)
}

// checkSnapshotsAreOwn returns an error if the intact snapshots of a stopped member, listed newest first, are from another group
// than its log. It makes the same checks as a start.
func (d Dir) checkSnapshotsAreOwn(snapshots []raft.SnapshotMeta, log *logmanager.Stored) error {
	if len(snapshots) == 0 || log.Last.Term == 0 {
		return nil
	}
	if err := core.CheckSnapshotIsOwn(snapshots[0], snapshots, log); err != nil {
		return err
	}
	hints := d.hostHints
	if !d.Hosted {
		hints, _ = d.OpenCommitHints() // hints are optional
	}
	if err := core.CheckSnapshotFitsHint(snapshots[0], hints[d.Member.Group], log); err != nil {
		return err
	}
	record, _ := d.loadStores() // a record that is missing or unreadable is zero
	if record.Peer != d.Member.ID || record.Log.Group != d.Member.Group || record.IsNew {
		return nil
	}
	return d.checkRecordedLife(record.Reached.Life, snapshots, log)
}

// checkRecordedLife returns an error if the snapshots contradict the life ID that the directory's record has for the log.
func (d Dir) checkRecordedLife(life uint64, snapshots []raft.SnapshotMeta, log *logmanager.Stored) error {
	if !core.ContradictsLife(life, d.Member.ID, snapshots, log) {
		return nil
	}
	cause := fmt.Errorf("%w: the snapshot up to %v is from another group of the same name than this member's log. Nothing was changed",
		raft.ErrWrongCluster, snapshots[0].Last)
	return advice.Add(cause, "Mount this member's own snapshots, or move the other group's away. To give this group another group's "+
		"data, restore a backup. If you have replaced the log too, delete "+d.storesPath())
}

// checkNotSuperseded returns an error if a log that ends at own is older than the recorded log.
func (t *StoreTracker) checkNotSuperseded(store logmanager.Store, own logPosition) error {
	reached, last := t.before.Reached, t.lastUsedLog()
	isOtherLog := !last.is(t.now.Log)
	switch {
	case reached.Group != own.Group:
	case own.isOfOtherGroup(reached):
		// An outdated record does not say which group is the later one, unless it names this log as the earlier.
		mayBeLater := t.isOutdated && !t.before.Earlier.is(t.now.Log)
		if isOtherLog && !mayBeLater && t.exists(last, store) {
			return fmt.Errorf("%w: this member has two logs, of different groups with one name: it has last used the log in %v, "+
				"and is now given the log in %v. To go on with the former, set Options.Store as it was. If that group was created "+
				"by mistake, stop all members, and move its log and snapshots and the file %s away",
				raft.ErrLostLog, last.Place, t.now.Log.Place, t.dir.storesPath())
		}
	case own.last().Less(reached.last()):
		newer := "another store"
		if isOtherLog {
			newer = last.String()
		}
		return fmt.Errorf("%w: the log in %v is outdated: this member has since kept its log in %s, which has reached entry %v. "+
			"Set Options.Store as it was, on all members. %s. To use the outdated log all the same, and lose the later writes, "+
			"delete %s", raft.ErrLostLog, t.now.Log.Place, newer, reached.last(), AdviceForChangingStores, t.dir.storesPath())
	}
	return nil
}

// AdviceForChangingStores is a sentence for the errors of a member whose store has changed. All members may report such an
// error at once, so it must not tell the operator to empty them.
const AdviceForChangingStores = "Empty no member while the group has no leader; to change the store afterwards, see " +
	"https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#the-stores-have-changed"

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
	// Removal says how to give the log up. It names no log outside the directory, because the directory may be a copy, and
	// that log may belong to the original.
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
		found := &EarlierLog{Where: "in " + l.String(), Removal: "move the contents of " + t.dir.Path + " away"}
		if l.Is(t.now.Log.Place) {
			found.Where, found.Removal = fmt.Sprintf("of the group %q in %v", l.Group, l.Place), "give it an empty store"
		}
		return found
	}
	return nil
}

// possibleLogs lists the logs that the member may have used before. The list may have zero values.
func (t *StoreTracker) possibleLogs(store logmanager.Store) (logs []groupLog) {
	if list := location.Of(store).Groups; list != nil {
		groups, _ := list() // the member's own Load has just verified the store
		for _, g := range groups {
			logs = append(logs, groupLog{t.now.Log.Place, g})
		}
	}
	logs = append(logs, t.lastUsedLog(), t.before.Log)
	// Nothing shows when a custom store is deleted, so such a log counts only until its successor has the data.
	if t.before.Earlier.Kind != location.Custom {
		logs = append(logs, t.before.Earlier)
	}
	return append(logs, groupLog{t.dir.defaultPlace(logDir), t.now.Log.Group})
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
	// A record of the empty log would erase the only sign that the member has had entries.
	hasLostUnrecordedLog := t.hadUnrecordedLog && t.now.IsNew
	if t.dir.Path == "" || t.now == t.saved || (isVolatile && !t.isBeforeRecorded) || hasLostUnrecordedLog {
		return
	}
	if err := t.write(); err != nil {
		t.dir.Logger.Warn("raft: this member can't record where it keeps its log, so it may not notice a later change of "+
			"Options.Store; check the disk, and the permissions of Options.Dir", "error", err)
		return
	}
	t.saved = t.now
}

func (t *StoreTracker) write() error {
	if t.saved == (storesRecord{}) {
		// An import into stores of the program's own may lack the directory.
		if err := t.dir.files().MkdirAll(t.dir.Path); err != nil {
			return err
		}
	}
	advanced := t.saved
	advanced.Reached = t.now.Reached
	if advanced == t.now {
		return t.dir.overwriteStores(t.saved, t.now)
	}
	return t.dir.saveStores(t.now)
}

// SavePosition records a durable entry of the member's log, so that all shorter copies of its log are refused. It
// does nothing while the member may return to its earlier log.
func (t *StoreTracker) SavePosition(last raft.LogID, c *raft.Configuration) {
	if t.now.IsNew || t.now != t.saved {
		return
	}
	t.now.Reached = t.positionOf(last, c)
	t.Save()
	t.now.Reached = t.saved.Reached // a failed write must not prevent the next one
}

// HasHadEntries reports whether the directory shows that the member has had entries in a log that outlasts the process.
func (t *StoreTracker) HasHadEntries() bool {
	return t.hadUnrecordedLog || (t.before.Reached.Index > 0 && t.before.Log.Kind != location.Memory)
}

// IsNew reports whether the member's log is empty, or another one than before, so that [StoreTracker.Settle] is due.
func (t *StoreTracker) IsNew() bool { return t.now.IsNew }

// Settle records that the group depends on the member's new log, which ends with last. That supersedes all other logs.
func (t *StoreTracker) Settle(last raft.LogID, c *raft.Configuration) {
	t.now.IsNew, t.now.Reached = false, t.positionOf(last, c)
	t.Save()
}

// LogPlace returns the place of the member's log.
func (t *StoreTracker) LogPlace() location.Place { return t.now.Log.Place }

// SnapshotsOutside returns the place of the snapshots, unless emptying the member's directory removes them.
func (t *StoreTracker) SnapshotsOutside() (_ location.Place, ok bool) {
	_, isInside := t.dir.relative(t.now.Snapshots.Path)
	return t.now.Snapshots, !isInside
}
