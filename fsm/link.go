package fsm

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/vfs"
)

// LinkFile puts the snapshot's file with the given name at path, as a hard link if possible. Call it in Restore for files
// that never change, such as the tables of an LSM tree. A link takes no disk space, and the content is not written again.
//
// Never change the file's content afterwards, because that would damage the snapshot. The file may be renamed or removed,
// and it outlasts the snapshot. For a file that your database writes to, copy what [SnapshotReader.OpenFile] returns.
// Do so too if the database truncates a file before it deletes that file, as Badger does with its tables.
//
// The file is copied if path is on another file system, if r is a backup, or if the snapshots are in memory or in a store of
// your own. In either case LinkFile reads the whole file, which verifies its checksums, and makes the file and its name
// durable. It creates missing directories, and fails with [io/fs.ErrExist] if path exists. After an error it leaves no new
// file, but a crash may leave one that is incomplete.
//
// An error for a full disk does not wrap raft.ErrDiskFull, because only Restore knows whether it has kept the old state.
func LinkFile(r SnapshotReader, name, path string) error {
	if err := linkOrCopy(vfs.OS(), r, name, path); err != nil {
		return fmt.Errorf("fsm: put the snapshot's file %q at %s: %w", name, path, err)
	}
	return nil
}

func linkOrCopy(files vfs.FS, r SnapshotReader, name, path string) error {
	dir := filepath.Dir(path)
	if err := files.MkdirAll(dir); err != nil {
		return err
	}
	in, err := r.OpenFile(name)
	if err != nil {
		return err
	}
	created := vfs.TryLink(in, path)
	if created {
		// Reading verifies the file, shows the member that Restore makes progress, and fails once the member stops.
		_, err = io.Copy(io.Discard, in)
	} else {
		created, err = copyFile(files, in, path)
	}
	err = errors.Join(err, in.Close())
	if err == nil {
		err = files.SyncDir(dir)
	}
	if err != nil && created {
		return errors.Join(err, files.Remove(path))
	}
	return err
}

// pieceBytes is how much of a copy is flushed at a time. One large sync at the end would stall the syncs of the log.
const pieceBytes = 256 << 10

// copyFile writes a new file and syncs it. It reports whether it has created the file, also after an error.
func copyFile(files vfs.FS, in io.Reader, path string) (created bool, err error) {
	out, err := files.Create(path)
	if err != nil {
		return false, err
	}
	buffer := make([]byte, pieceBytes)
	for at := int64(0); err == nil; at += pieceBytes {
		var n int64
		n, err = io.CopyBuffer(io.NewOffsetWriter(out, at), io.LimitReader(in, pieceBytes), buffer)
		if err != nil || n < pieceBytes {
			break
		}
		err = out.WriteBack(at, pieceBytes)
	}
	if err == nil {
		err = out.Sync()
	}
	return true, errors.Join(err, out.Close())
}
