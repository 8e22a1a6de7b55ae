package logmanager

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// OwnerOf returns the cluster and the peer whose log is in dir. It takes no lock and changes nothing. The error wraps
// [fs.ErrNotExist] if there is no log, and [raft.ErrCorrupt] if no segment has an intact header.
func OwnerOf(dir string) (cluster string, peer raft.PeerID, err error) {
	who, _, err := identify(dir)
	return who.cluster, who.peer, err
}

// IsShared reports whether dir contains a log in the format of [Shared], rather than that of [Segments]. It returns
// false if the log is missing or unreadable.
func IsShared(dir string) bool {
	_, version, err := identify(dir)
	return err == nil && version == sharedVersion
}

func identify(dir string) (who identity, version uint32, err error) {
	files := vfs.OS()
	names, err := files.List(dir)
	if err != nil {
		return who, 0, storageError("list "+dir, err)
	}
	var damage error // the first corruption found
	for _, name := range names {
		number, ok := parseSegmentName(name, segmentSuffix)
		if !ok {
			continue
		}
		who, version, err := ownerOf(files, path.Join(dir, name), number)
		if !errors.Is(err, raft.ErrCorrupt) {
			return who, version, err
		}
		damage = cmp.Or(damage, err)
	}
	if damage != nil {
		return who, 0, damage
	}
	return who, 0, fmt.Errorf("log store: %w: no log segments in %s", fs.ErrNotExist, dir)
}

func ownerOf(files vfs.FS, name string, number uint64) (who identity, version uint32, err error) {
	f, err := files.OpenRead(name)
	if err != nil {
		return who, 0, storageError("open "+name, err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	s := &segment{name: name, number: number, file: f}
	b := make([]byte, segmentHead)
	if err := s.readAt(b, 0); err != nil {
		return who, 0, err
	}
	if err := checkHead(name, b); err != nil {
		return who, 0, err
	}
	who, err = identityIn(name, b)
	return who, versionIn(b), err
}
