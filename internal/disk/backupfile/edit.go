package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// File is the destination of [WriteArchiveFile], such as a new [os.File]. It must be empty.
type File interface {
	io.WriteSeeker
	io.WriterAt
	// Truncate changes the size of the file, like [os.File.Truncate].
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
	Again       // the source is called once more for the group
)

// errAgain reports that a failed backup was taken out of the archive, and should be repeated.
var errAgain = errors.New("the backup is repeated")

// WriteArchiveFile is like [WriteArchive], but can skip a group whose backup fails. The callback judge decides whether
// to skip the group or to abort. The output must be a file, because skipping a group means rewriting the table of
// contents at its start.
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
	// missing lists the groups that still exist, but were skipped because their backups failed.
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
	gap := e.judge(g, err)
	if gap == Fatal {
		return err
	}
	a.tar = tar.NewWriter(out)
	if _, err := e.file.Seek(start, io.SeekStart); err != nil {
		return err
	}
	if err := e.file.Truncate(start); err != nil {
		return err
	}
	switch gap {
	case Again:
		return errAgain
	case Missing:
		e.missing = append(e.missing, g)
	}
	e.leftOut = append(e.leftOut, g)
	return nil
}

// tarHeaderBytes is the size of a plain tar header. The table of contents is the archive's first file and needs no
// extended header, so its data begins at this offset.
const tarHeaderBytes = 512

// roomForMissing pads the archive's table of contents, so that a list of failed backups can later be added in place.
// The padding must be longer than the JSON syntax that the field Missing adds.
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
