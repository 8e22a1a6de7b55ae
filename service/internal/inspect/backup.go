package inspect

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func (r *request) printBackup() error {
	var restored *replay
	_, err := r.eachBackup(r.path, false, func(b snapshot.Staged, group raft.GroupID) (err error) {
		if restored, err = r.restore(b); err == nil {
			meta := b.Meta()
			r.detail("the state of group %s after entry %d, of %s", group, meta.State,
				meta.Time.UTC().Format(time.RFC3339))
		}
		return err
	})
	if err != nil {
		return err
	}
	return restored.printState()
}

func (r *request) verifyBackup() error {
	var groups atomic.Int64
	cluster, err := r.eachBackup(r.path, r.group == "", func(b snapshot.Staged, _ raft.GroupID) error {
		groups.Add(1)
		if r.Machine == nil {
			return nil
		}
		p, err := r.restore(b)
		if err == nil {
			p.close()
		}
		return err
	})
	if err != nil {
		return err
	}
	what, checked := "1 group", "this program can restore it"
	if n := groups.Load(); n != 1 {
		what = fmt.Sprintf("%d groups", n)
	}
	if r.Machine == nil {
		checked = "only its checksums were checked, because the state machine is not from package typed"
	}
	_, err = fmt.Fprintf(r.out, "ok: the backup of %s of cluster %q is intact, and %s\n", what, cluster, checked)
	return err
}

func (r *request) restore(b snapshot.Staged) (*replay, error) {
	p, err := r.newReplay(nil, "")
	if err != nil {
		return nil, err
	}
	if err := p.load(b); err != nil {
		return nil, err
	}
	if bridge.MachineOf(p.machine).AwaitsBackup() {
		return nil, errors.New("the backup is of a group whose restore was unfinished, and has no data")
	}
	return p, nil
}

// eachBackup verifies each selected group's backup, and passes it to the callback. It handles either all groups,
// concurrently, or the one named by --group. It returns the backup's cluster name.
func (r *request) eachBackup(
	path string, all bool, use func(snapshot.Staged, raft.GroupID) error,
) (cluster string, err error) {
	return r.eachHeader(path, all, func(b *backupfile.Backup, original io.ReaderAt) error {
		return r.useBackup(b, original, use)
	})
}

// eachHeader is like eachBackup, but passes on each backup when only its header has been read. The callback also gets the
// result of [uncompressedFile].
func (r *request) eachHeader(
	path string, all bool, use func(*backupfile.Backup, io.ReaderAt) error,
) (cluster string, err error) {
	in := r.Stdin
	var file *os.File
	if path != "-" {
		opened, err := openBackupFile(path)
		if err != nil {
			return "", err
		}
		defer opened.Close()
		in = opened
		file, _ = opened.(*os.File)
	}
	if section := r.locateGroup(file); section != nil {
		b, err := backupfile.Open(section)
		if err != nil {
			return "", err
		}
		return b.Cluster, use(b, section)
	}
	b, archive, err := backupfile.OpenEither(in)
	if err != nil {
		return "", err
	}
	if archive == nil {
		if _, err := r.chooseGroup([]raft.GroupID{b.Group}); err != nil {
			return "", err
		}
		return b.Cluster, use(b, uncompressedFile(file))
	}

	defer archive.Close()
	var chosen raft.GroupID
	if !all {
		chosen, err = r.chooseGroup(archive.Groups)
	}
	if len(archive.Missing) > 0 && (all || err != nil) {
		err = errors.Join(err, fmt.Errorf("the backup is partial: it lacks the groups %s", some(archive.Missing)))
	}
	if err != nil {
		return "", err
	}
	return archive.Cluster, archive.Each(func(b *backupfile.Backup) error {
		if !all && b.Group != chosen {
			return nil
		}
		return use(b, nil)
	})
}

// openBackupFile opens a file, or packs the directory into which an archive was unpacked. Its error lacks the path.
func openBackupFile(path string) (io.ReadCloser, error) {
	if backupfile.IsUnpacked(path) {
		packed, w := io.Pipe()
		go func() { w.CloseWithError(backupfile.PackDir(w, path)) }()
		return packed, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	return file, nil
}

// uncompressedFile returns f if it is an uncompressed backup that allows random access, and otherwise nil. f may be
// nil.
func uncompressedFile(f *os.File) io.ReaderAt {
	if f == nil {
		return nil
	}
	// Reading the backup's header at an offset fails if f is compressed, or is a pipe.
	if _, err := snapshot.SizeOfExport(io.NewSectionReader(f, 0, 1<<62)); err != nil {
		return nil
	}
	return f
}

func (r *request) useBackup(
	b *backupfile.Backup, original io.ReaderAt, use func(snapshot.Staged, raft.GroupID) error,
) error {
	staged, err := r.stage(b.Cluster, b.Group, original)
	if err != nil {
		return err
	}
	defer staged.Close()
	n, err := io.Copy(io.MultiWriter(contextWriter{r.ctx, staged}, r.beginBytes("reading the backup", b.Size)),
		io.LimitReader(b, b.Size+1))
	switch {
	case err != nil:
		return err
	case n < b.Size:
		return fmt.Errorf("%w: the backup is truncated: it has %d of %d bytes", raft.ErrCorrupt, n, b.Size)
	case n > b.Size:
		return fmt.Errorf("%w: the backup should end after %d bytes, but more follow", raft.ErrCorrupt, b.Size)
	}
	if err := staged.Verify(); err != nil {
		return err
	}
	return use(staged, b.Group)
}
