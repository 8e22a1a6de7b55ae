package backupfile

import (
	"archive/tar"
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// The backup of several groups is a tar archive: first the table of contents, then an ordinary backup of each group, in
// the order of the table. A tar archive that is truncated between two files looks complete, so only the table reveals
// missing groups. The files are accepted in any order on reading, because people may unpack an archive and repack it.
const (
	contentsName     = "groups.json"
	archiveMagic     = contentsName + "\x00" // tar begins with the name of the first file
	archiveVersion   = 1
	maxContentsBytes = 128 << 20 // enough for a million groups with the longest ids

	// concurrency is how many groups are backed up or restored at once. Concurrency helps because a small group mostly
	// waits for syncs and round trips.
	concurrency = 8
	// smallBytes is the size up to which a backup is buffered in memory when an archive is read. A buffered backup can
	// be processed while the next one is being read.
	smallBytes = 1 << 20
)

// Contents is the table of contents of an archive.
type Contents struct {
	Version int            `json:"version"`
	Cluster string         `json:"cluster"`
	Time    time.Time      `json:"time"`   // when the backup began
	Groups  []raft.GroupID `json:"groups"` // sorted
	// Missing lists, in sorted order, the groups that existed but are not in the archive.
	Missing []raft.GroupID `json:"missing,omitempty"`
}

// fileName returns the name of a group's backup in the archive. The numeric prefix keeps the groups "a" and "A" apart
// on a case-insensitive file system, and makes the id ".." harmless.
func fileName(i int, g raft.GroupID) string { return fmt.Sprintf("%06d-%s.backup", i+1, g) }

// Source writes the backup of a group. It must return soon after ctx ends.
type Source func(ctx context.Context, g raft.GroupID, w io.Writer) error

// WriteArchive writes an archive with the backups of groups, which must be sorted, and verifies each backup while
// copying it. It calls source concurrently, and holds no backup in memory.
func WriteArchive(
	ctx context.Context, w io.Writer, cluster string, groups []raft.GroupID, source Source,
) error {
	return writeArchive(ctx, w, cluster, groups, source, nil)
}

// writeArchive is like [WriteArchive], but a non-nil editor may skip groups whose backup fails.
func writeArchive(
	ctx context.Context, w io.Writer, cluster string, groups []raft.GroupID, source Source, e *editor,
) error {
	ctx, cancel := context.WithCancel(ctx)
	var sources sync.WaitGroup
	defer sources.Wait()
	defer cancel()
	begin := func(g raft.GroupID) *io.PipeReader {
		r, w := io.Pipe()
		sources.Go(func() {
			defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
			w.CloseWithError(source(ctx, g, w))
		})
		return r
	}

	// A bufio.Writer remembers write errors. The backups are copied through a TeeReader, whose last write error could
	// otherwise go unnoticed.
	out := bufio.NewWriter(w)
	a := archiveWriter{tar.NewWriter(out), Contents{
		Version: archiveVersion, Cluster: cluster, Time: time.Now().UTC().Truncate(time.Second),
		Groups: groups,
	}}
	if err := a.writeContents(e != nil); err != nil {
		return err
	}
	var begun []*io.PipeReader
	for i, g := range groups {
		for len(begun) < min(concurrency, len(groups)-i) {
			begun = append(begun, begin(groups[i+len(begun)]))
		}
		write := func() error { return a.writeGroup(i, begun[0]) }
		var err error
		if e == nil {
			err = write()
		} else {
			err = e.writeOrUndo(&a, out, g, write)
		}
		for errors.Is(err, errAgain) {
			begun[0].Close()
			begun[0] = begin(g)
			err = e.writeOrUndo(&a, out, g, write)
		}
		begun[0].Close()
		if err != nil {
			return fmt.Errorf("group %s: %w", g, err)
		}
		begun = begun[1:]
	}
	if err := a.tar.Close(); err != nil {
		return err
	}
	if err := out.Flush(); err != nil || e == nil {
		return err
	}
	return e.correctContents(a.Contents)
}

type archiveWriter struct {
	tar *tar.Writer
	Contents
}

func (a *archiveWriter) create(name string, size int64) error {
	return a.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: a.Time})
}

func (a *archiveWriter) writeContents(editable bool) error {
	text, err := json.MarshalIndent(a.Contents, "", "  ")
	if editable {
		text = append(text, roomForMissing...)
	}
	if err == nil {
		err = a.create(contentsName, int64(len(text)))
	}
	if err == nil {
		_, err = a.tar.Write(text)
	}
	return err
}

func (a *archiveWriter) writeGroup(i int, r io.Reader) error {
	b, err := openBackup(bufio.NewReader(r))
	if err != nil {
		return err
	}
	if b.Cluster != a.Cluster || b.Group != a.Groups[i] {
		return fmt.Errorf("%w: in its place is the backup of group %s of cluster %q", raft.ErrCorrupt,
			b.Group, b.Cluster)
	}
	if err := a.create(fileName(i, b.Group), b.Size); err != nil {
		return err
	}
	if err := snapshot.VerifyExport(io.TeeReader(b, a.tar)); err != nil {
		return err
	}
	// The whole backup has been copied. Read on to EOF anyway, to get any error that its producer reports at the end.
	_, err = io.Copy(a.tar, b)
	return err
}
