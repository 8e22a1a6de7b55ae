package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// HostReport describes the data directory of a stopped Host.
type HostReport struct {
	Cluster string
	ID      raft.PeerID // empty if it can't be read
	// LogError, if not nil, is why the Host can't start with this log. Groups then lists only the groups that have a
	// snapshot.
	LogError error
	// SkippedError describes the first damaged batch of the log. Unless a group has a LogError, no group needs that batch.
	SkippedError error
	// NoticesError is the error from reading the file that lists deleted groups and processes taken out of service.
	// Such an error keeps the Host from starting.
	NoticesError error
	// ArchiveErrors is like the field of [Report], for the archive that all groups share.
	ArchiveErrors []error
	Usage         logmanager.Usage
	Groups        []*Report // sorted by id
}

// InspectHost is like [Dir.Inspect], for the data directory of a Host. If only is not empty, the report covers just that
// group.
func InspectHost(
	dir string, only raft.GroupID, all bool, logger *slog.Logger,
) (_ *HostReport, err error) {
	d := Dir{Path: dir, Logger: logger}.inspected(all)
	store, err := d.openShared()
	h := &HostReport{Cluster: d.Member.Cluster, ID: d.Member.ID, LogError: err}
	_, h.NoticesError = d.LoadNotices()
	var groups []raft.GroupID
	switch {
	case err == nil:
		defer func() { err = errors.Join(err, store.Close()) }()
		groups, h.Usage, h.ArchiveErrors = store.Groups(), store.Usage(), d.Archive.Verify()
		h.SkippedError = store.SkippedDamage()
	case errors.Is(err, raft.ErrCorrupt) || errors.Is(err, fs.ErrNotExist):
		if groups, err = d.groupsWithSnapshots(); err != nil {
			return nil, err
		}
		h.Cluster = d.Member.Cluster
	default:
		return nil, err
	}
	for _, g := range groups {
		if only != "" && g != only {
			continue
		}
		folder := d.folderOf(g)
		r := &Report{Member: folder.Member, LogError: h.LogError}
		r.setFolder(folder)
		if err = r.readSnapshots(folder, all); err == nil && h.LogError == nil {
			err = r.load(folder, store)
		}
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", g, err)
		}
		h.Groups = append(h.Groups, r)
	}
	return h, nil
}

// openShared opens the log that a Host's groups share, and stores that Host's identity in d.Member.
func (d *Dir) openShared() (_ *logmanager.Shared, err error) {
	dir := filepath.Join(d.Path, logDir)
	if d.Member.Cluster, d.Member.ID, err = logmanager.OwnerOf(dir); err != nil {
		return nil, err
	}
	d.hostHints, _ = d.OpenCommitHints() // hints are optional
	if !d.ReadOnly {
		return d.OpenHostLog(logmanager.SegmentOptions{})
	}
	return logmanager.OpenShared(d.files(), dir, logmanager.SegmentOptions{
		Cluster: d.Member.Cluster, Peer: d.Member.ID, Logger: d.Logger, Holder: "raftctl",
		Covered: d.coveredInHost, Archive: d.Archive,
	})
}

// folderOf returns a read-only Dir for a group's subdirectory in a Host's data directory. The subdirectory need not
// exist.
func (d Dir) folderOf(g raft.GroupID) Dir {
	d.Path, d.Member.Group = GroupPath(d.Path, g), g
	d.Hosted, d.ReadOnly = true, true
	return d
}

// groupsWithSnapshots lists the groups that have snapshots, without reading the log. It also sets d.Member.Cluster.
func (d *Dir) groupsWithSnapshots() (groups []raft.GroupID, err error) {
	folders, err := os.ReadDir(filepath.Join(d.Path, groupsDir))
	for _, f := range folders {
		folder := filepath.Join(d.Path, groupsDir, f.Name())
		cluster, g, none := snapshot.OwnerOf(filepath.Join(folder, snapshotDir))
		if none == nil && folder == GroupPath(d.Path, g) {
			d.Member.Cluster, groups = cluster, append(groups, g)
		}
	}
	slices.Sort(groups)
	return groups, err
}
