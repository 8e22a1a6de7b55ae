// Package backupfile reads a backup file as an operator provides it: possibly compressed, and possibly the wrong file.
// It also writes and reads the archive that holds the backups of several groups.
package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/flate"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Backup is a backup whose header has been validated. Its Reader returns the uncompressed bytes, from the beginning.
type Backup struct {
	io.Reader
	Cluster string
	Group   raft.GroupID
	Size    int64      // the size according to the header
	Last    raft.Index // the last entry that the backup covers
	// Life is the random ID that the backed-up group got at its bootstrap. See [raft.Configuration].
	Life uint64
	// Taken is when the backup was taken, or zero if it does not say. Time is the time of its last entry.
	Taken, Time time.Time
	// Meta is all that the header says about the state.
	Meta raft.SnapshotMeta

	// kind peeks at the data after the header when it is first called, and remembers the result.
	kind func() (isTyped, isHeld bool)
}

// Acts reports whether a group restored from this backup could fire timers or send events by itself. State machines of
// package typed can, unless the backup marks those actions as paused. Call Acts before reading the backup.
func (b *Backup) Acts() bool {
	isTyped, isHeld := b.kind()
	return isTyped && !isHeld
}

// IsHeld reports whether the backup marks those actions as paused. Call it before reading the backup.
func (b *Backup) IsHeld() bool {
	_, isHeld := b.kind()
	return isHeld
}

func kindOf(content *bufio.Reader) (isTyped, isHeld bool) {
	// Ignore the error. If the backup is truncated, the caller finds out when it reads the backup.
	head, _ := content.Peek(format.TypedHeadBytes)
	flags, isTyped := format.TypedFlags(head)
	return isTyped, isTyped && flags&format.TypedHeld != 0
}

const (
	backupMagic = "JRAFTEXP"
	gzipMagic   = "\x1f\x8b"
	bzip2Magic  = "BZh"
	tarBlock    = 512
)

// lookalikes are the formats that people mistake for backups, with the explanation for the error message.
var lookalikes = []struct {
	offset      int
	magic, what string
}{
	{0, gzipMagic, "compressed twice: unpack it with gunzip"},
	{0, "\x28\xb5\x2f\xfd", "compressed with zstd: unpack it"},
	{0, "\xfd7zXZ", "compressed with xz: unpack it"},
	{0, bzip2Magic, "compressed twice: unpack it with bunzip2"},
	{0, "PK\x03\x04", "a zip archive: unpack it"},
	{257, "ustar", "a tar archive: unpack it"},
	{0, "<", "a web page"},
	{0, "{", "JSON, perhaps the error of a request for a backup"},
}

// Open reads and checks the header of a backup, which may be compressed with gzip or bzip2.
func Open(r io.Reader) (*Backup, error) {
	buffered, err := uncompressed(r)
	if err != nil {
		return nil, err
	}
	head, err := buffered.Peek(len(archiveMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(head) == archiveMagic {
		return nil, fmt.Errorf("%w: this is the backup of a Host, and not of one group: unpack it with "+
			"tar", raft.ErrCorrupt)
	}
	return openBackup(buffered)
}

// OpenEither opens the backup of one group, or an archive of backups. The caller must close an archive.
func OpenEither(r io.Reader) (b *Backup, a *Archive, err error) {
	buffered, err := uncompressed(r)
	if err != nil {
		return nil, nil, err
	}
	head, err := buffered.Peek(len(backupMagic))
	if err == nil && string(head) != backupMagic {
		head, err = buffered.Peek(tarBlock)
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
	case isTar(head):
		a, err = openArchive(buffered)
	default:
		b, err = openBackup(buffered)
	}
	return b, a, err
}

// isTar reports whether head is a valid tar header. The oldest tar format has no magic, only a checksum.
func isTar(head []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(head)).Next()
	return bytes.HasPrefix(head, []byte(archiveMagic)) ||
		(len(head) == tarBlock && head[0] != 0 && !errors.Is(err, tar.ErrHeader))
}

func uncompressed(r io.Reader) (*bufio.Reader, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(len(bzip2Magic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(magic, []byte(gzipMagic)):
		z, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, damaged("gzip", err)
		}
		return bufio.NewReader(unzipped{z, "gzip"}), nil
	case string(magic) == bzip2Magic:
		return bufio.NewReader(unzipped{bzip2.NewReader(buffered), "bzip2"}), nil
	}
	return buffered, nil
}

func openBackup(buffered *bufio.Reader) (*Backup, error) {
	var head bytes.Buffer
	cluster, group, err := snapshot.OwnerOfExport(io.TeeReader(buffered, &head))
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrFormat) {
		// Get more bytes from which to guess the file's type. Take only those already buffered, so that this can't
		// block.
		_, _ = io.CopyN(&head, buffered, int64(buffered.Buffered()))
		if what := describe(head.Bytes()); what != "" {
			err = fmt.Errorf("%w: this is not a backup, it is %s", raft.ErrCorrupt, what)
		}
	}
	if err != nil {
		return nil, err
	}
	b := &Backup{Reader: io.MultiReader(&head, buffered), Cluster: cluster, Group: group,
		kind: sync.OnceValues(func() (bool, bool) { return kindOf(buffered) })}
	if b.Size, err = snapshot.SizeOfExport(bytes.NewReader(head.Bytes())); err != nil {
		return nil, err
	}
	if b.Taken, err = snapshot.StampOfExport(bytes.NewReader(head.Bytes())); err != nil {
		return nil, err
	}
	_, err = snapshot.ReconfigureExport(bytes.NewReader(head.Bytes()),
		// This callback only reads the backup's metadata, and changes nothing.
		func(meta raft.SnapshotMeta) raft.Configuration {
			b.Meta, b.Last, b.Life, b.Time = meta, meta.Last.Index, meta.Configuration.Life, meta.Time
			return meta.Configuration
		})
	return b, err
}

func describe(head []byte) string {
	if len(head) == 0 {
		return "empty"
	}
	if len(head) > 12 && bytes.HasPrefix(head, []byte("JRAFT")) && !bytes.Contains(head, []byte{0}) {
		return "one that was handled as text, and has lost its zero bytes"
	}
	for _, l := range lookalikes {
		if len(head) > l.offset && bytes.HasPrefix(head[l.offset:], []byte(l.magic)) {
			return l.what
		}
	}
	return ""
}

// unzipped is a decompressing reader that reports damage of the compressed stream as ErrCorrupt.
type unzipped struct {
	z      io.Reader
	format string
}

// Read implements io.Reader.
func (u unzipped) Read(p []byte) (int, error) {
	n, err := u.z.Read(p)
	return n, damaged(u.format, err)
}

// damaged wraps the errors of the compression format in ErrCorrupt, and leaves the errors of the underlying reader
// unchanged.
func damaged(format string, err error) error {
	_, badFlate := errors.AsType[flate.CorruptInputError](err)
	_, badBzip2 := errors.AsType[bzip2.StructuralError](err)
	if badFlate || badBzip2 || errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) ||
		errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the %s stream is damaged: %w", raft.ErrCorrupt, format, err)
	}
	return err
}
