package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Archive is an open backup of several groups, whose table of contents has been validated.
type Archive struct {
	Contents
	rest *tar.Reader // the files after the table of contents
	// early buffers the backups that precede the table of contents in the tar file, as they may after repacking.
	early spool
}

// OpenArchive reads the table of contents of an archive, which may be compressed. The caller closes
// the archive.
func OpenArchive(r io.Reader) (*Archive, error) {
	_, a, err := OpenEither(r)
	if err == nil && a == nil {
		err = fmt.Errorf("%w: this is the backup of one group, and not of a Host: restore it into "+
			"that group", raft.ErrCorrupt)
	}
	return a, err
}

// Close removes the archive's temporary file, if it has one. It does not close the underlying reader.
func (a *Archive) Close() { a.early.close() }

func openArchive(r io.Reader) (_ *Archive, err error) {
	a := &Archive{rest: tar.NewReader(r)}
	defer func() {
		if err != nil {
			a.Close()
		}
	}()
	for {
		f, err := nextFile(a.rest)
		switch {
		case err != nil:
			return nil, err
		case f == nil:
			return nil, fmt.Errorf("%w: this is a tar archive without %s. If it holds the backup of "+
				"one group, unpack it", raft.ErrCorrupt, contentsName)
		case f.name == contentsName:
			if err := a.readContents(f); err != nil {
				return nil, err
			}
			return a, a.early.rewind()
		}
		if err := a.early.add(f); err != nil {
			return nil, err
		}
	}
}

func (a *Archive) readContents(r io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(r, maxContentsBytes))
	if err != nil {
		return err
	}
	err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &a.Contents)
	if a.Version > archiveVersion {
		return fmt.Errorf("%w: the archive has version %d, and this release reads version %d",
			raft.ErrFormat, a.Version, archiveVersion)
	}
	for i := 0; err == nil && i < len(a.Groups); i++ {
		err = a.Groups[i].Validate()
		if i > 0 && a.Groups[i-1] >= a.Groups[i] {
			err = errors.New("the groups are not sorted")
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %s in the archive: %w", raft.ErrCorrupt, contentsName, err)
	}
	return nil
}

type file struct {
	*bufio.Reader
	name string // without its directory
	size int64
}

// nextFile returns the next table of contents or backup, or nil at the end. It skips the other files that tar or people
// add, such as directories, the "._" files of macOS, and notes.
func nextFile(r *tar.Reader) (*file, error) {
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		// ErrInsecurePath is harmless here, because the names in the archive are never used as file system paths.
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return nil, markTarError(err)
		}
		if h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeGNUSparse {
			continue
		}
		f := &file{bufio.NewReader(archived{r}), path.Base(h.Name), h.Size}
		head, err := f.Peek(len(backupMagic))
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		named := strings.HasSuffix(f.name, ".backup") && !strings.HasPrefix(f.name, "._")
		if named || f.name == contentsName || string(head) == backupMagic {
			return f, nil
		}
	}
}

// markTarError wraps the errors of the tar format in ErrCorrupt, and leaves the errors of the underlying reader
// unchanged.
func markTarError(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, tar.ErrHeader) {
		return fmt.Errorf("%w: the archive is damaged or incomplete: %w", raft.ErrCorrupt, err)
	}
	return err
}

// Each reads the rest of the archive, and calls use with the backup of each group. Calls for small backups run
// concurrently. After the first error it starts no further call.
func (a *Archive) Each(use func(*Backup) error) error {
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var users sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	run := func(b *Backup) {
		if err := use(b); err != nil {
			fail(fmt.Errorf("group %s: %w", b.Group, err))
		}
		<-slots
	}
	seen := make([]bool, len(a.Groups))
	for slots <- struct{}{}; failed.Err() == nil; slots <- struct{}{} {
		b, err := a.next(seen)
		if err != nil {
			fail(err)
		}
		if b == nil {
			break
		}
		if b.Size <= smallBytes {
			users.Go(func() { run(b) })
		} else {
			run(b)
		}
	}
	users.Wait()
	if i := slices.Index(seen, false); i >= 0 {
		fail(fmt.Errorf("group %s: %w: the archive is incomplete: it lacks the backup of this group",
			a.Groups[i], raft.ErrCorrupt))
	}
	return context.Cause(failed)
}

// next returns the next backup, or nil at the end, and marks its group in seen. A small backup is buffered in memory.
func (a *Archive) next(seen []bool) (*Backup, error) {
	f, err := a.early.next()
	if f == nil && err == nil {
		f, err = nextFile(a.rest)
	}
	if f == nil {
		return nil, err
	}
	b, err := a.open(f, seen)
	if err != nil {
		return nil, fmt.Errorf("file %q: %w", f.name, err)
	}
	return b, nil
}

func (a *Archive) open(f *file, seen []bool) (*Backup, error) {
	if f.name == contentsName {
		return nil, fmt.Errorf("%w: the archive has it twice: pack only one backup", raft.ErrCorrupt)
	}
	b, err := openBackup(f.Reader)
	if err != nil {
		return nil, err
	}
	switch i, listed := slices.BinarySearch(a.Groups, b.Group); {
	case !listed || b.Cluster != a.Cluster:
		return nil, fmt.Errorf("%w: it is the backup of group %s of cluster %q, which %s does not list",
			raft.ErrCorrupt, b.Group, b.Cluster, contentsName)
	case seen[i]:
		return nil, fmt.Errorf("%w: it is a second backup of group %s", raft.ErrCorrupt, b.Group)
	case b.Size != f.size:
		return nil, markTarError(tar.ErrHeader)
	default:
		seen[i] = true
	}
	if b.Size <= smallBytes {
		b.kind() // while the data is still unread
		data, err := io.ReadAll(b)
		b.Reader = bytes.NewReader(data)
		return b, err
	}
	return b, nil
}

// archived reads the current file of a tar archive, and reports a damaged archive as raft.ErrCorrupt.
type archived struct{ tar *tar.Reader }

// Read implements io.Reader.
func (a archived) Read(p []byte) (int, error) {
	n, err := a.tar.Read(p)
	return n, markTarError(err)
}
