package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

const (
	noticesFile = "notices"
	// maxNoticesBytes limits how much of noticesFile is read. Every valid file is smaller.
	maxNoticesBytes = 4 << 20
)

// LoadNotices reads from a Host's data directory which groups are deleted, and which processes must not be given
// replicas.
func (d Dir) LoadNotices() (notice.Board, error) {
	name := filepath.Join(d.Path, noticesFile)
	f, err := d.files().OpenRead(name)
	if errors.Is(err, fs.ErrNotExist) {
		return notice.Board{}, nil
	} else if err != nil {
		return notice.Board{}, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxNoticesBytes))
	var b notice.Board
	if err = errors.Join(err, f.Close()); err == nil {
		b, err = notice.Decode(data)
	}
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return b, advice.Add(fmt.Errorf("read %s: %w", name, err),
			"Delete that file: the next raftctl drain or rebalance copies it from the other processes")
	case err != nil:
		return b, fmt.Errorf("read %s: %w", name, err)
	case d.ReadOnly:
		return b, nil
	}
	// Make the file durable before the caller relies on it. The previous process may have been killed after renaming
	// the file into place, but before syncing the directory.
	return b, d.files().SyncDir(d.Path)
}

// SaveNotices atomically stores which groups are deleted, and which processes must not be given replicas.
func (d Dir) SaveNotices(b notice.Board) error { return d.replaceFile(noticesFile, notice.Encode(b)) }

// LifeInSnapshots reads a stopped group's random ID (Configuration.Life) from its newest snapshot. It returns 0 if
// there is none.
func (d Dir) LifeInSnapshots(group raft.GroupID) uint64 {
	newest, _ := d.NewestSnapshotOf(group)
	return newest.Configuration.Life
}

// NewestSnapshotOf describes the newest snapshot of a stopped group. The result is zero if there is none.
func (d Dir) NewestSnapshotOf(group raft.GroupID) (raft.SnapshotMeta, error) {
	d.Path, d.Member.Group, d.Hosted = GroupPath(d.Path, group), group, true
	// Don't let the store delete old snapshots, because the group's retention setting is not known here.
	d.Keep = math.MaxInt32
	s, err := d.OpenSnapshots()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	// The store is only read, so an error from Close is harmless.
	defer func() { _ = s.Close() }()
	newest, _ := s.Newest()
	return newest, nil
}
