package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/vfs"
)

// parallelSyncs is the number of concurrent directory syncs. It is high enough for a disk to serve many with one flush.
const parallelSyncs = 64

// SyncGroups syncs the snapshot directories of all groups of a Host, because the previous process may have been killed
// before syncing them. Each snapshot store would sync its directory when it is opened, but thousands of sequential
// syncs take too long. See Dir.Synced.
func (d Dir) SyncGroups() error {
	groups := filepath.Join(d.Path, groupsDir)
	names, err := d.files().List(groups)
	if err != nil {
		return err
	}
	errs := make([]error, min(len(names), parallelSyncs))
	var syncing sync.WaitGroup
	for w := range errs {
		syncing.Go(func() {
			for i := w; i < len(names) && errs[w] == nil; i += len(errs) {
				err := d.files().SyncDir(filepath.Join(groups, names[i], snapshotDir))
				if !errors.Is(err, fs.ErrNotExist) {
					errs[w] = err
				}
			}
		})
	}
	syncing.Wait()
	return errors.Join(errs...)
}

// presynced wraps a file system to skip a redundant fsync when a snapshot store opens. SyncGroups has already synced
// the store's directory.
type presynced struct {
	vfs.FS
	dir  string
	open atomic.Bool
}

// SyncDir implements vfs.FS.
func (p *presynced) SyncDir(dir string) error {
	if dir == p.dir && !p.open.Load() {
		return nil
	}
	return p.FS.SyncDir(dir)
}
