//go:build unix

package chaos

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/snapshot"
)

// openStores sets o's directory and stores as the setup says. All are below s.Dir, which stands for the member's volume.
// The stores are never closed, because the process is always killed.
func openStores(s Settings, o *node.Options) (err error) {
	logDir, snapshotDir := filepath.Join(s.Dir, "other-log"), filepath.Join(s.Dir, "other-snapshots")
	if s.Setup.Dir != dirNone {
		o.Dir = filepath.Join(s.Dir, "data")
	}
	switch s.Setup.Log {
	case logBolt:
		o.Store, err = boltlog.Open(filepath.Join(logDir, "log.db"), boltlog.Options{Cluster: cluster, Peer: o.ID, Logger: o.Logger})
	case logSegments:
		o.Store, err = logmanager.OpenDir(logDir, logmanager.SegmentOptions{Cluster: cluster, Peer: o.ID, Logger: o.Logger})
	case logOwn:
		o.Store, err = openJournal(logDir)
	case logLink:
		err = linkDir(logDir, filepath.Join(o.Dir, "log"))
	}
	if err != nil {
		return err
	}
	switch s.Setup.Snapshots {
	case snapshotsElsewhere:
		o.Snapshots, err = snapshot.OpenDir(snapshotDir, snapshot.Options{Cluster: cluster, Group: "default", Peer: o.ID, Logger: o.Logger})
	case snapshotsLink:
		err = linkDir(snapshotDir, filepath.Join(o.Dir, "snapshot"))
	}
	return err
}

// linkDir creates a directory and a symbolic link to it, unless they exist.
func linkDir(target, link string) error {
	if err := errors.Join(os.MkdirAll(target, 0o700), os.MkdirAll(filepath.Dir(link), 0o700)); err != nil {
		return err
	}
	if err := os.Symlink(target, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
