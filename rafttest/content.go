package rafttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// content is what a state machine has saved in a snapshot.
type content struct {
	stream []byte
	files  map[string][]byte
	// err is the first error of AddFile. A member discards the snapshot then, even if Save ignores the error.
	err error
}

// save takes a snapshot of m, and immediately writes it to memory.
func save(m fsm.StateMachine) (*content, error) {
	p, err := pin(m)
	if err != nil {
		return nil, err
	}
	return p.write()
}

// pin takes a snapshot of m, and does not write it yet.
func pin(m fsm.StateMachine) (*pinned, error) {
	s, err := m.Snapshot()
	if err == nil && s == nil {
		err = errors.New("neither a Saver nor an error")
	}
	if err != nil {
		return nil, fmt.Errorf("method Snapshot returns %w", err)
	}
	return &pinned{saver: s, writer: write}, nil
}

// write writes the Saver of a snapshot to memory, and releases the Saver.
func write(s fsm.Saver) (*content, error) {
	defer s.Release()
	c := &content{files: map[string][]byte{}}
	if err := s.Save(context.Background(), c); err != nil {
		return nil, fmt.Errorf("method Save returns %w", err)
	}
	if c.err != nil {
		return nil, fmt.Errorf("method Save ignores an error of AddFile: %w", c.err)
	}
	return c, nil
}

// writeDigest is like [write], for the Saver of a digest.
func writeDigest(s fsm.Saver) (*content, error) {
	defer s.Release()
	c := &content{files: map[string][]byte{}}
	return c, s.Save(context.Background(), digestContent{c})
}

// digestContent accepts every name for a file, as a member does for a digest.
type digestContent struct{ *content }

// AddFile implements fsm.SnapshotWriter.
func (d digestContent) AddFile(name, path string) (err error) {
	d.files[name], err = os.ReadFile(path)
	return err
}

// Write implements fsm.SnapshotWriter.
func (c *content) Write(p []byte) (int, error) {
	c.stream = append(c.stream, p...)
	return len(p), nil
}

// AddFile implements fsm.SnapshotWriter. It refuses the names that a member's snapshot store refuses.
func (c *content) AddFile(name, path string) error {
	err := snapshot.ValidName(name)
	if _, added := c.files[name]; added {
		err = fmt.Errorf("file %q was added twice: %w", name, fs.ErrExist)
	}
	if err == nil {
		c.files[name], err = os.ReadFile(path)
	}
	c.err = cmp.Or(c.err, err)
	return err
}

// String returns all data of the snapshot, including attached files, as one string. It is used to compare snapshots.
func (c *content) String() string {
	var b strings.Builder
	b.Write(c.stream)
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		fmt.Fprintf(&b, "\nfile %s:\n%s", name, c.files[name])
	}
	return b.String()
}

// reader implements fsm.SnapshotReader.
type reader struct {
	*bytes.Reader
	content *content
	meta    raft.SnapshotMeta
}

func (c *content) reader(meta raft.SnapshotMeta) *reader {
	meta.Files, meta.Bytes = len(c.files), int64(len(c.stream))
	for _, f := range c.files {
		meta.Bytes += int64(len(f))
	}
	return &reader{bytes.NewReader(c.stream), c, meta}
}

func (r *reader) Meta() raft.SnapshotMeta {
	meta := r.meta
	meta.Configuration = meta.Configuration.Clone()
	return meta
}

func (r *reader) Files() []string { return slices.Sorted(maps.Keys(r.content.files)) }

func (r *reader) OpenFile(name string) (io.ReadCloser, error) {
	f, ok := r.content.files[name]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return io.NopCloser(bytes.NewReader(f)), nil
}
