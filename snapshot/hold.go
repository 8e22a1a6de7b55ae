package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/jraft-go/jraft/internal/format"
)

// HoldExport returns the backup in r, with a flag that suspends side effects. To inspect a backup safely, pass the
// result to node.Import or node.Node.Restore. The restored group serves commands and queries. But until typed.Release
// is called, it fires no timers (typed.Alarm), delivers no events and does no background work.
//
// The error wraps [errors.ErrUnsupported] if the backup is not of a typed.App. Like [RenameExport], HoldExport reads
// only the start of r before it returns. Any later corruption is passed on to the result.
func HoldExport(r io.Reader) (io.Reader, error) {
	m, err := readExportHead(r)
	if err != nil {
		return nil, err
	}
	head := make([]byte, min(m.files[0].Size, int64(format.TypedHeadBytes)))
	if err := readFull(r, head); err != nil {
		return nil, err
	}
	r = io.MultiReader(bytes.NewReader(head), r)
	switch flags, isTyped := format.TypedFlags(head); {
	case !isTyped:
		return nil, fmt.Errorf("snapshot: %w: only a program of package typed can be held, and this backup is of "+
			"another state machine", errors.ErrUnsupported)
	case flags&format.TypedHeld != 0:
		return io.MultiReader(bytes.NewReader(m.exportHead()), r), nil
	case slices.ContainsFunc(m.files, func(f fileInfo) bool { return f.Name == format.TypedFile }):
		return nil, fmt.Errorf("snapshot: %w: the backup can't be held, because the program has added a file named %s, "+
			"which the library needs for a hold", errors.ErrUnsupported, format.TypedFile)
	}
	// Setting the flag in the backup's main file would take two passes, because the file's checksums precede its
	// content. Instead, rename that file, and add a new main file that contains only a header with the flags.
	stream := append([]byte(format.TypedMagic), format.TypedVersion, format.TypedHeld|format.TypedInFile)
	sum := newDigest()
	sum.add(stream)
	held := *m
	held.files = slices.Insert(slices.Clone(m.files), 0, sum.info(""))
	held.files[1].Name = format.TypedFile
	if err := held.encode(); err != nil {
		return nil, err
	}
	return io.MultiReader(bytes.NewReader(held.exportHead()), bytes.NewReader(stream), io.LimitReader(r, m.meta().Bytes),
		endChecker{r, m}, bytes.NewReader(held.exportEnd()), r), nil
}
