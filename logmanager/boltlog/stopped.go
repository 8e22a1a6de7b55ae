package boltlog

//lint:file-ignore SA1019 Importers that pin bbolt 1.3, which has no bbolt/errors, could not tidy.

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/disk/boltopen"
	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file lets a starting member record where its log is, and lets raftctl open the log of a stopped member.

// These handles are embedded in a Store, and add nothing to its API.
type (
	locationHandle = location.Handle
	// openerHandle has no data, and belongs to the package rather than to one Store.
	openerHandle = boltopen.Handle[opener]
)

// opener implements [boltopen.Opener].
type opener struct{}

// setLocation makes the store's file and cluster known to package location.
func (s *Store) setLocation(path, cluster string) {
	d := location.Description{Place: location.Place{Kind: location.Bolt, Path: path}, Cluster: cluster, Groups: s.groups}
	location.Set(&s.locationHandle, func() location.Description { return d })
}

// groups returns the groups in the store, sorted.
func (s *Store) groups() (groups []raft.GroupID, err error) {
	err = s.view("list the groups", func(tx *bbolt.Tx) error {
		return tx.Bucket(groupsBucket).ForEach(func(group, _ []byte) error {
			groups = append(groups, raft.GroupID(group))
			return nil
		})
	})
	return groups, err
}

// OwnerOf implements [boltopen.Opener].
func (opener) OwnerOf(path string) (cluster string, peer raft.PeerID, err error) {
	var f file
	if err := f.open(path, true); err != nil {
		return "", "", openFailure(path, err)
	}
	var o Options
	err = f.read(func(tx *bbolt.Tx) (err error) {
		o, err = readOwner(tx, path)
		return err
	})
	return o.Cluster, o.Peer, failure("open", errors.Join(err, f.close()))
}

func readOwner(tx *bbolt.Tx, path string) (Options, error) {
	meta := tx.Bucket(metaBucket)
	if meta == nil || len(meta.Get(versionKey)) != 1 {
		return Options{}, damage("%s is not a log", path)
	}
	owner := string(meta.Get(ownerKey))
	slash := strings.LastIndexByte(owner, '/')
	o := Options{Cluster: owner[:max(slash, 0)], Peer: raft.PeerID(owner[slash+1:])}
	if slash < 0 || o.Peer.Validate() != nil {
		return Options{}, damage("%s is not a log", path)
	}
	return o, nil
}

// Open implements [boltopen.Opener].
func (opener) Open(path string, readOnly bool) (logmanager.Store, error) {
	if _, err := os.Stat(path); err != nil {
		return nil, openFailure(path, err)
	}
	transaction, err := check(path)
	if err == nil && transaction <= newFile {
		err = fmt.Errorf("%w: the file has no log yet", os.ErrNotExist)
	}
	s := &Store{files: vfs.OS(), dir: realDir(path), logger: logs.Default(), shrinking: new(shrinking)}
	if err == nil {
		err = s.open(path, readOnly)
	}
	if err != nil {
		return nil, openFailure(path, err)
	}
	err = s.view("open", func(tx *bbolt.Tx) error {
		o, err := readOwner(tx, path)
		if err != nil {
			return err
		}
		if tx.Bucket(metaBucket).Get(versionKey)[0] == 1 {
			return fmt.Errorf("%w: %s has format version 1, which only boltlog.Open can migrate", errors.ErrUnsupported, path)
		}
		s.setLocation(path, o.Cluster)
		return claim(tx, path, o, false)
	})
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// openFailure makes the error for a locked file the same as that of the other stores.
func openFailure(path string, err error) error {
	if errors.Is(err, bbolt.ErrTimeout) {
		err = fmt.Errorf("%w by another process", vfs.ErrLocked)
	}
	return failure("open "+path, err)
}
