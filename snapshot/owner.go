package snapshot

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

type locationHandle = location.Handle

func (f *Files) describe() location.Description {
	return location.Description{Place: location.OfDirectory(f.files, f.dir), Cluster: f.o.Cluster, Group: f.o.Group}
}

// OwnerOf returns the cluster and the group whose snapshots are in dir, according to the first readable manifest. It
// takes no lock and changes nothing. If no manifest is readable, the error wraps [ErrGone].
func OwnerOf(dir string) (cluster string, group raft.GroupID, err error) {
	f := &Files{files: vfs.OS(), dir: dir}
	names, _, err := f.listOwn()
	for _, name := range names {
		m, damage := f.readManifest(path.Join(dir, name))
		if damage == nil {
			return m.cluster, m.group, nil
		}
		err = errors.Join(err, damage)
	}
	return "", "", errors.Join(fmt.Errorf("%w in %s", ErrGone, dir), err)
}

// OwnerOfExport returns the cluster and the group that an exported snapshot is from. It reads only the header and the
// manifest.
func OwnerOfExport(r io.Reader) (cluster string, group raft.GroupID, err error) {
	m, err := readExportHead(r)
	if err != nil {
		return "", "", err
	}
	return m.cluster, m.group, nil
}
