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

// File is an empty file, such as a new [os.File].
type File interface {
	io.WriteSeeker
	io.WriterAt
	// Truncate cuts the file off after size bytes.
	Truncate(size int64) error
}

// Gap says what follows from the failure of one group's backup.
type Gap int

// The archive fails, or it goes on without the group.
const (
	Fatal   Gap = iota
	Gone        // the group was deleted
	Missing     // the table of contents names it as missing
)

// WriteArchiveFile is [WriteArchive] that can leave out a group whose backup fails, if judge says
// so. That takes a file, because the table of contents is written first.
func WriteArchiveFile(
	ctx context.Context, f File, cluster string, groups []raft.GroupID, source Source,
	judge func(raft.GroupID, error) Gap,
) error {
	return writeArchive(ctx, f, cluster, groups, source, &editor{file: f, judge: judge})
}

// editor takes groups out of an archive that is being written.
type editor struct {
	file    File
	judge   func(raft.GroupID, error) Gap
	leftOut []raft.GroupID // sorted
	missing []raft.GroupID // some of those
}

func (e *editor) writeOrUndo(
	a *archiveWriter, out *bufio.Writer, g raft.GroupID, write func() error,
) error {
	if err := a.tar.Flush(); err != nil { // the padding of the file before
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

// tarHeaderBytes is where the table of contents begins: its name and time need no extended header.
const tarHeaderBytes = 512

// roomForMissing follows the table of contents. It is more than a second list adds to the names.
const roomForMissing = "                                "

// correctContents overwrites the table of contents with a shorter one, and spaces.
func (e *editor) correctContents(c Contents) error {
	if len(e.leftOut) == 0 {
		return nil
	}
	before, _ := json.MarshalIndent(c, "", "  ") // it was written already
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
