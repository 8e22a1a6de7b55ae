package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// RenameExport returns the backup in r, relabelled with another cluster and group. Pass the result to node.Import or
// node.Node.Restore to rename a group, or to copy production to staging. It reads only the header and the manifest
// before it returns. The rest is streamed, including any corruption.
func RenameExport(r io.Reader, cluster string, group raft.GroupID) (io.Reader, error) {
	if err := errors.Join(raft.ValidateCluster(cluster), group.Validate()); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return editExport(r, func(m *manifest) bool {
		changed := cluster != m.cluster || group != m.group
		m.cluster, m.group = cluster, group
		return changed
	})
}

// ReconfigureExport returns the backup in r with the configuration that the callback returns. node.Import uses it to
// make a backup the first snapshot of a new group. Like [RenameExport], it reads only the header and the manifest
// before it returns. The rest is streamed, including any corruption.
func ReconfigureExport(
	r io.Reader, next func(raft.SnapshotMeta) raft.Configuration,
) (io.Reader, error) {
	return editExport(r, func(m *manifest) bool {
		m.configuration, m.restored, m.taken = next(m.meta()), 0, time.Time{}
		return true
	})
}

// editExport returns the backup in r with its manifest changed by edit.
func editExport(r io.Reader, edit func(*manifest) (changed bool)) (io.Reader, error) {
	m, err := readExportHead(r)
	if err != nil {
		return nil, err
	}
	edited := *m
	if edit(&edited) {
		if err := edited.encode(); err != nil {
			return nil, err
		}
	}
	return io.MultiReader(bytes.NewReader(edited.exportHead()), io.LimitReader(r, m.meta().Bytes),
		endChecker{r, m}, bytes.NewReader(edited.exportEnd()), r), nil
}

// endChecker consumes and validates the trailer of a backup, as one step of an io.MultiReader. Its Read returns no
// data: only io.EOF, or an error if the trailer is invalid.
type endChecker struct {
	r io.Reader
	m *manifest
}

func (e endChecker) Read([]byte) (int, error) {
	if err := readExportEnd(e.r, e.m); err != nil {
		return 0, err
	}
	return 0, io.EOF
}
