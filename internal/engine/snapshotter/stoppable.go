package snapshotter

import (
	"context"
	"io"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/snapshot"
)

// stoppable is a snapshot reader that fails once the member stops, so that Stop need not wait until a large snapshot is
// restored.
type stoppable struct {
	snapshot.Reader
	life context.Context
}

// Unwrap returns the store's own reader, for a state machine that depends on a specific snapshot store.
func (s stoppable) Unwrap() snapshot.Reader { return s.Reader }

// Read implements io.Reader.
func (s stoppable) Read(p []byte) (int, error) {
	if err := context.Cause(s.life); err != nil {
		return 0, err
	}
	return s.Reader.Read(p)
}

// OpenFile implements fsm.SnapshotReader.
func (s stoppable) OpenFile(name string) (io.ReadCloser, error) {
	f, err := s.Reader.OpenFile(name)
	if err != nil {
		return nil, err
	}
	return stoppableFile{f, s.life}, nil
}

type stoppableFile struct {
	io.ReadCloser
	life context.Context
}

// Read implements io.Reader.
func (s stoppableFile) Read(p []byte) (int, error) {
	if err := context.Cause(s.life); err != nil {
		return 0, err
	}
	return s.ReadCloser.Read(p)
}

// TryLink implements [vfs.Linker].
func (s stoppableFile) TryLink(path string) bool { return vfs.TryLink(s.ReadCloser, path) }
