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

// WriteArchiveFile is [WriteArchive] for groups that may be deleted meanwhile. If the backup of one
// fails and gone says so, the archive goes on without it. That takes a file, because the table of
// contents is written first.
func WriteArchiveFile(
	ctx context.Context, f File, cluster string, groups []raft.GroupID, source Source,
	gone func(raft.GroupID) bool,
) error {
	return writeArchive(ctx, f, cluster, groups, source, &editor{file: f, gone: gone})
}

// editor takes groups out of an archive that is being written.
type editor struct {
	file    File
	gone    func(raft.GroupID) bool
	leftOut []raft.GroupID // sorted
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
	if err := write(); err == nil || out.Flush() != nil || !e.gone(g) {
		return err
	}
	a.tar, e.leftOut = tar.NewWriter(out), append(e.leftOut, g)
	if _, err := e.file.Seek(start, io.SeekStart); err != nil {
		return err
	}
	return e.file.Truncate(start)
}

// tarHeaderBytes is where the table of contents begins: its name and time need no extended header.
const tarHeaderBytes = 512

// correctContents overwrites the table of contents with a shorter one, and spaces.
func (e *editor) correctContents(c Contents) error {
	if len(e.leftOut) == 0 {
		return nil
	}
	before, _ := json.MarshalIndent(c, "", "  ") // it was written already
	c.Groups = slices.DeleteFunc(slices.Clone(c.Groups), func(g raft.GroupID) bool {
		_, found := slices.BinarySearch(e.leftOut, g)
		return found
	})
	after, _ := json.MarshalIndent(c, "", "  ")
	after = append(after, bytes.Repeat([]byte(" "), len(before)-len(after))...)
	_, err := e.file.WriteAt(after, tarHeaderBytes)
	return err
}
