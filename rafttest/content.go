package rafttest

import (
	"bytes"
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
)

// content is what a state machine has saved in a snapshot.
type content struct {
	stream []byte
	files  map[string][]byte
}

// save takes a snapshot of m, and immediately writes it to memory.
func save(m fsm.StateMachine) (*content, error) {
	s, err := pin(m)
	if err != nil {
		return nil, err
	}
	return write(s)
}

func pin(m fsm.StateMachine) (fsm.Saver, error) {
	s, err := m.Snapshot()
	if err == nil && s == nil {
		err = errors.New("neither a Saver nor an error")
	}
	if err != nil {
		return nil, fmt.Errorf("method Snapshot returns %w", err)
	}
	return s, nil
}

func write(s fsm.Saver) (*content, error) {
	defer s.Release()
	c := &content{files: map[string][]byte{}}
	if err := s.Save(context.Background(), c); err != nil {
		return nil, fmt.Errorf("method Save returns %w", err)
	}
	return c, nil
}

// Write implements fsm.SnapshotWriter.
func (c *content) Write(p []byte) (int, error) {
	c.stream = append(c.stream, p...)
	return len(p), nil
}

// AddFile implements fsm.SnapshotWriter.
func (c *content) AddFile(name, path string) (err error) {
	c.files[name], err = os.ReadFile(path)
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

func (r *reader) Meta() raft.SnapshotMeta { return r.meta }

func (r *reader) Files() []string { return slices.Sorted(maps.Keys(r.content.files)) }

func (r *reader) OpenFile(name string) (io.ReadCloser, error) {
	f, ok := r.content.files[name]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return io.NopCloser(bytes.NewReader(f)), nil
}
