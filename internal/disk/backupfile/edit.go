package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// File is the destination of [WriteArchiveFile], such as a new [os.File]. It must be empty.
type File interface {
	io.WriteSeeker
	io.WriterAt
	// Truncate cuts the file off after size bytes.
	Truncate(size int64) error
}

// Gap says how to handle the failure of one group's backup.
type Gap int

// These are the ways to handle a failed backup of one group. Fatal aborts the whole archive. Gone and Missing leave the
// group out, and continue.
const (
	Fatal   Gap = iota
	Gone        // the group was deleted
	Missing     // the table of contents lists the group as missing
)

// WriteArchiveFile is like [WriteArchive], but lets judge decide to leave out a group whose backup fails. Leaving out a
// group requires a file, because the table of contents is written first and must be corrected afterwards.
func WriteArchiveFile(
	ctx context.Context, f File, cluster string, groups []raft.GroupID, source Source,
	judge func(raft.GroupID, error) Gap,
) error {
	return writeArchive(ctx, f, cluster, groups, source, &editor{file: f, judge: judge})
}

// editor takes groups out of an archive that is being written.
type editor struct {
	file  File
	judge func(raft.GroupID, error) Gap
	// leftOut lists, in sorted order, the groups that were omitted from the archive because their backups failed.
	leftOut []raft.GroupID
	// missing lists the omitted groups that the archive's table of contents must report as missing. It excludes deleted
	// groups.
	missing []raft.GroupID
}

func (e *editor) writeOrUndo(
	a *archiveWriter, out *bufio.Writer, g raft.GroupID, write func() error,
) error {
	if err := a.tar.Flush(); err != nil { // writes the padding of the previous file
		return err
	}
	start, err := e.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	start += int64(out.Buffered())
	if err = write(); err == nil || out.Flush() != nil {
		return err
	}
	switch e.judge(g, err) {
	case Fatal:
		return err
	case Missing:
		e.missing = append(e.missing, g)
	}
	a.tar, e.leftOut = tar.NewWriter(out), append(e.leftOut, g)
	if _, err := e.file.Seek(start, io.SeekStart); err != nil {
		return err
	}
	return e.file.Truncate(start)
}

// tarHeaderBytes is the offset of the table of contents in the archive. One tar header is enough, because the table's
// file name and time need no extended header.
const tarHeaderBytes = 512

// roomForMissing is padding after the archive's JSON table of contents. It leaves enough space to rewrite the table in
// place when groups move from Contents.Groups to Contents.Missing.
const roomForMissing = "                                "

// correctContents overwrites the table of contents in place with the corrected version, padded with spaces.
func (e *editor) correctContents(c Contents) error {
	if len(e.leftOut) == 0 {
		return nil
	}
	before, _ := json.MarshalIndent(c, "", "  ") // can't fail: the same value was encoded before
	before, c.Missing = append(before, roomForMissing...), e.missing
	c.Groups = slices.DeleteFunc(slices.Clone(c.Groups), func(g raft.GroupID) bool {
		_, found := slices.BinarySearch(e.leftOut, g)
		return found
	})
	after, _ := json.MarshalIndent(c, "", "  ")
	after = append(after, bytes.Repeat([]byte(" "), len(before)-len(after))...)
	_, err := e.file.WriteAt(after, tarHeaderBytes)
	return err
}
