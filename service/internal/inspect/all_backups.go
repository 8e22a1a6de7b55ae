package inspect

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// This file reads and writes the archives of a request for all groups.

// incompleteSuffix marks an archive that lacks a group, as with "raftctl backup".
const incompleteSuffix = ".incomplete"

// contentsOf returns the table of contents of an archive.
func contentsOf(path string) (*backupfile.Contents, error) {
	if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("a pipe can be read only once: name a file, or %w", errManyGroups)
	}
	in, err := openBackupFile(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	b, archive, err := backupfile.OpenEither(in)
	if err != nil {
		return nil, err
	}
	if archive == nil {
		return nil, fmt.Errorf("it has only the group %s, and the other state has many: %w", b.Group, errManyGroups)
	}
	archive.Close()
	return &archive.Contents, nil
}

// locateGroup returns the backup of the request's group in an archive, so that the whole archive is not read once for each
// group. It returns nil if that is impossible or needless. file may be nil.
func (r *request) locateGroup(file *os.File) *io.SectionReader {
	if r.all == nil || file == nil {
		return nil
	}
	extents, known := r.all.extents[file.Name()]
	if !known {
		// After an error, the caller reads the file from its start, and reports any damage.
		extents, _ = backupfile.Locate(file)
		r.all.extents[file.Name()] = extents
	}
	at, found := extents[raft.GroupID(r.group)]
	if !found {
		return nil
	}
	return io.NewSectionReader(file, at.Offset, at.Size)
}

// newArchive collects the backups of the groups in a temporary directory, and then packs them into the file of --backup.
type newArchive struct {
	*request
	cluster, scratch string
}

func (r *request) beginArchive(cluster string) (*newArchive, error) {
	if err := checkIsNew(r.backup); err != nil {
		return nil, err
	}
	scratch, _, err := r.dirBesideBackup()
	return &newArchive{r, cluster, scratch}, err
}

// fileOf hashes a group's name, because ".." is a valid name, and some file systems don't tell "a" from "A".
func (a *newArchive) fileOf(name raft.GroupID) string {
	return filepath.Join(a.scratch, fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

func (a *newArchive) finish(all *allGroups) error {
	f, err := os.OpenFile(filepath.Join(a.scratch, "archive"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := a.pack(f, all); err != nil {
		return fmt.Errorf("--backup %s: %w", a.backup, err)
	}
	if a.backup == "-" {
		_, err := io.Copy(a.out, io.NewSectionReader(f, 0, 1<<62))
		return errors.Join(err, all.incomplete("the backup"))
	}
	name := a.backup
	if len(all.failed) > 0 {
		name += incompleteSuffix
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(f.Name(), name), vfs.OS().SyncDir(filepath.Dir(name))); err != nil {
		return err
	}
	if err := all.incomplete(name); err != nil {
		return err
	}
	when := "at the ends of their logs"
	if !a.before.time.IsZero() {
		when = "before " + formatTime(a.before.time)
	}
	_, err = fmt.Fprintf(a.out, "done. %s has the states of %d groups %s\n", escapeText(name), len(all.handled), when)
	return err
}

// pack removes each group's file once it is in the archive, so that the disk needs room for little more than the archive.
func (a *newArchive) pack(f *os.File, all *allGroups) error {
	progress := a.beginBytes("writing the archive", 0)
	source := func(_ context.Context, name raft.GroupID, w io.Writer) error {
		one, err := os.Open(a.fileOf(name))
		if err != nil {
			return err
		}
		_, err = io.Copy(io.MultiWriter(w, progress), one)
		return errors.Join(err, one.Close(), os.Remove(one.Name()))
	}
	names := slices.Sorted(slices.Values(slices.Concat(all.handled, all.failed)))
	return backupfile.WriteArchiveFile(a.ctx, f, a.cluster, names, source, func(name raft.GroupID, _ error) backupfile.Gap {
		if slices.Contains(all.failed, name) {
			return backupfile.Missing
		}
		return backupfile.Fatal
	})
}
