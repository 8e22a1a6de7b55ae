package datadir

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// A snapshot store writes its own cluster and group into a backup, and accepts only backups with those names. A program may
// have opened Options.Snapshots with other names than the member's, and can't correct them once the store has snapshots. The
// functions in this file translate between the two, so that a backup always has the member's names outside the store.

// IsMisnamed reports whether a store is known to have another cluster or group than its member. The store may be nil.
func IsMisnamed(store snapshot.Store, m transport.Member) bool {
	d := location.Of(store)
	return d.Place.Kind != location.Custom && (d.Cluster != m.Cluster || d.Group != m.Group)
}

// BackupForStore returns a member's backup in the form that its store accepts. If the store is misnamed, BackupForStore
// refuses a backup that lacks the member's names. Any other store makes that check itself.
func BackupForStore(store snapshot.Store, m transport.Member, backup io.Reader) (io.Reader, error) {
	if !IsMisnamed(store, m) {
		return backup, nil
	}
	var head bytes.Buffer
	cluster, group, err := snapshot.OwnerOfExport(io.TeeReader(backup, &head))
	if err != nil {
		return nil, err
	}
	if cluster != m.Cluster || group != m.Group {
		return nil, fmt.Errorf("%w: the backup is from cluster %q, group %q; this is cluster %q, group %q. If it is the right "+
			"backup, pass it through snapshot.RenameExport", raft.ErrWrongCluster, cluster, group, m.Cluster, m.Group)
	}
	d := location.Of(store)
	return snapshot.RenameExport(io.MultiReader(&head, backup), d.Cluster, d.Group)
}

// BackupFromStore calls export, which writes a backup from the store, and copies that backup to w with the member's names.
func BackupFromStore(store snapshot.Store, m transport.Member, w io.Writer, export func(io.Writer) error) error {
	if !IsMisnamed(store, m) {
		return export(w)
	}
	exported, pipe := io.Pipe()
	var exporter sync.WaitGroup
	defer exporter.Wait()
	defer exported.Close()
	exporter.Go(func() { pipe.CloseWithError(export(pipe)) })
	renamed, err := snapshot.RenameExport(exported, m.Cluster, m.Group)
	if err == nil {
		_, err = io.Copy(w, renamed)
	}
	return err
}
