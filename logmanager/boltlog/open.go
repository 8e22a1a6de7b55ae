package boltlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// Open opens or creates the file, and locks it. It creates the file's directory if that is missing. A file of format
// version 1 is migrated, after which the release that wrote it can no longer read it.
//
// If another process keeps the lock for more than a second, the error says so. The error wraps
// [raft.ErrWrongCluster], [raft.ErrFormat], [raft.ErrCorrupt] or [raft.ErrDiskFull] if that is the cause. One for invalid
// options, or for a path that can't be opened, wraps none of them.
func Open(path string, o Options) (*Store, error) { return openOn(vfs.OS(), path, o) }

func openOn(files vfs.FS, path string, o Options) (*Store, error) {
	if err := errors.Join(o.Peer.Validate(), raft.ValidateCluster(o.Cluster)); err != nil {
		return nil, fmt.Errorf("bolt log: %w", err)
	}
	if err := files.MkdirAll(filepath.Dir(path)); err != nil {
		return nil, failure("open "+path, err)
	}
	transaction, err := check(path)
	if err != nil {
		return nil, failure("open "+path, err)
	}
	logger, guard := logs.Guarded(cmp.Or(o.Logger, logs.Default()))
	s := &Store{files: files, logger: logger, logGuard: guard, shrinking: new(shrinking)}
	s.setLocation(path, o.Cluster)
	if err := s.open(path, false); err != nil {
		// If the disk filled up while bbolt was initializing a new file, empty the file. The next Open would otherwise
		// report it as corrupt.
		if transaction == 0 && repeatable(err) {
			err = errors.Join(err, os.Truncate(path, 0))
		}
		return nil, failure("open "+path, err)
	}
	s.dir = realDir(path)
	// The transaction and the directory sync are needed even if nothing changes. They make durable any data that the
	// previous process left only in the page cache, because it was killed or its sync failed.
	err = s.update(func(tx *bbolt.Tx) error { return claim(tx, path, o, transaction <= newFile) })
	if err == nil {
		err = files.SyncDir(s.dir)
	}
	if err != nil {
		return nil, errors.Join(failure("open", err), s.close())
	}
	vfs.WarnIfCopied(s.logger, path, vfs.WhyCopied(s.f))
	return s, nil
}

// realDir returns the directory that has the file at path, after following symbolic links where that is possible.
func realDir(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return filepath.Dir(path)
}

// claim writes the format version, cluster name and peer ID to a new file. In an existing file it verifies them, and
// migrates an older format.
func claim(tx *bbolt.Tx, path string, o Options, fresh bool) error {
	owner := []byte(o.Cluster + "/" + string(o.Peer))
	meta := tx.Bucket(metaBucket)
	if meta == nil && fresh {
		meta, err := tx.CreateBucket(metaBucket)
		if err != nil {
			return err
		}
		return errors.Join(meta.Put(ownerKey, owner), addRecordBucket(tx))
	}
	if meta == nil || len(meta.Get(versionKey)) != 1 {
		return damage("%s is not a log", path)
	}
	switch v := meta.Get(versionKey)[0]; {
	case v == 0 || v > version:
		return format.Version(path, uint32(v), version)
	case !bytes.Equal(meta.Get(ownerKey), owner):
		return fmt.Errorf("%w: %s belongs to cluster/peer %q, but this is %q",
			raft.ErrWrongCluster, path, meta.Get(ownerKey), owner)
	case v == 1:
		if err := migrate(tx); err != nil {
			return fmt.Errorf("migrate %s, which stays as it is: %w", path, err)
		}
	case tx.Bucket(groupsBucket) == nil:
		return damage("%s lacks the records of its groups", path)
	}
	return checkRecords(tx)
}

// addRecordBucket creates the bucket for per-group metadata, initializes its checksum, and stores the format version.
func addRecordBucket(tx *bbolt.Tx) error {
	meta := tx.Bucket(metaBucket)
	_, err := tx.CreateBucket(groupsBucket)
	return errors.Join(err, meta.Put(versionKey, []byte{version}), putSum(meta, 0))
}
