package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// unloggedMarker is an empty directory in the subdirectory of a new group that keeps its state on disk. Such a group has files
// before its first write to the log. The marker tells those files, which a crash may leave, from the files of a group whose log
// is lost, which may be its last copy. The name sorts last, so that an interrupted removal is repeated.
const unloggedMarker = "unlogged"

// MarkUnlogged creates the subdirectory of a group that the Host's log does not have yet. It leaves an existing one as it is.
func (d Dir) MarkUnlogged(group raft.GroupID) error {
	folder := GroupPath(d.Path, group)
	if _, err := d.files().List(folder); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.files().MkdirAll(filepath.Join(folder, unloggedMarker))
}

// MarkLogged durably undoes [Dir.MarkUnlogged].
func (d Dir) MarkLogged(group raft.GroupID) error {
	folder := GroupPath(d.Path, group)
	err := d.files().Remove(filepath.Join(folder, unloggedMarker))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, d.files().SyncDir(folder))
}

// RemoveIfUnlogged removes the subdirectory of a group that the log does not have, if [Dir.MarkUnlogged] has created it.
func (d Dir) RemoveIfUnlogged(group raft.GroupID) error {
	return d.removeIfUnlogged(GroupPath(d.Path, group))
}

func (d Dir) removeIfUnlogged(folder string) error {
	// The error means that there is no such directory, or that it can't be shown to be unused.
	names, err := d.files().List(folder)
	if err != nil || (len(names) > 0 && !slices.Contains(names, unloggedMarker)) {
		return nil
	}
	return d.removeFolder(folder)
}

// RemoveAllUnlogged is like [Dir.RemoveIfUnlogged], for all groups except those in the log.
func (d Dir) RemoveAllUnlogged(logged []raft.GroupID) error {
	isLogged := d.foldersOf(logged)
	names, err := d.files().List(filepath.Join(d.Path, groupsDir))
	for _, name := range names {
		if folder := filepath.Join(d.Path, groupsDir, name); isData(name) && !isLogged[folder] {
			err = errors.Join(err, d.removeIfUnlogged(folder))
		}
	}
	return err
}

// GroupsWithoutLog returns the groups that have a snapshot, and are not among those in the log.
func (d Dir) GroupsWithoutLog(logged []raft.GroupID) (groups []raft.GroupID) {
	isLogged := d.foldersOf(logged)
	// A group that is missed here is found when it fails to start.
	names, _ := d.files().List(filepath.Join(d.Path, groupsDir))
	for _, name := range names {
		folder := filepath.Join(d.Path, groupsDir, name)
		if isLogged[folder] {
			continue
		}
		cluster, group, err := snapshot.OwnerOf(filepath.Join(folder, snapshotDir))
		if err == nil && cluster == d.Member.Cluster && folder == GroupPath(d.Path, group) {
			groups = append(groups, group)
		}
	}
	return groups
}

func (d Dir) foldersOf(groups []raft.GroupID) map[string]bool {
	folders := make(map[string]bool, len(groups))
	for _, group := range groups {
		folders[GroupPath(d.Path, group)] = true
	}
	return folders
}
