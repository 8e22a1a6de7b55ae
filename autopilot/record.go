package autopilot

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// recordFile is the file in a member's data directory that stores the state of the bootstrap protocol.
const recordFile = "founding"

func loadRecord(dir string) (r discovery.Record, err error) {
	name := filepath.Join(dir, recordFile)
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		r, err = discovery.Decode[discovery.Record](b)
	}
	if err != nil {
		return r, fmt.Errorf("autopilot: read %s: %w; if the group exists, the file may be deleted",
			name, err)
	}
	return r, nil
}

// saveRecord atomically replaces the bootstrap record.
func saveRecord(dir string, r discovery.Record) error {
	files, name := vfs.OS(), filepath.Join(dir, recordFile)
	if err := files.MkdirAll(dir); err != nil {
		return err
	}
	_ = files.Remove(name + ".tmp") // a crash may have left this file; if it can't be removed, Create fails
	f, err := files.Create(name + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(discovery.Encode(r), 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := files.Rename(name+".tmp", name); err != nil {
		return err
	}
	return files.SyncDir(dir)
}

// hasLog reports whether the member already has a Raft log, such as one imported from a backup. An unreadable log
// counts too, so that node.Start can repair it or report the problem.
func hasLog(o *node.Options) bool {
	store := o.Store
	if store == nil {
		member := transport.Member{Cluster: o.Cluster, Group: o.Group, ID: o.ID}
		dir := datadir.Dir{Path: o.Dir, Member: member, Logger: o.Logger, ReadOnly: true}
		if !dir.HasLog() {
			return false
		}
		segments, err := dir.OpenLog()
		if err != nil {
			return true
		}
		defer segments.Close()
		store = segments
	}
	stored, err := store.Load(o.Group)
	return err != nil || !stored.Empty()
}

// hadLog reports whether the directory of a member without a log shows that the member has had one.
func hadLog(o *node.Options, log *slog.Logger) bool {
	dir := datadir.Dir{Path: o.Dir, Member: transport.Member{Cluster: o.Cluster, Group: o.Group, ID: o.ID}, Logger: log}
	return dir.TrackStores(datadir.Stores{Log: o.Store, Snapshots: o.Snapshots}).HasHadEntries()
}
