package replica

import (
	"io"
	"sync/atomic"

	"github.com/jraft-go/jraft/snapshot"
)

// countedSnapshot counts the bytes that a state machine reads from an installed snapshot. The count distinguishes a
// slow restore from one that hangs.
type countedSnapshot struct {
	snapshot.Reader
	bytes *atomic.Int64
}

// Unwrap returns the store's own reader, for a state machine that depends on a specific snapshot store.
func (c countedSnapshot) Unwrap() snapshot.Reader {
	if wrapper, ok := c.Reader.(interface{ Unwrap() snapshot.Reader }); ok {
		return wrapper.Unwrap()
	}
	return c.Reader
}

// Read implements io.Reader.
func (c countedSnapshot) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

// OpenFile implements fsm.SnapshotReader.
func (c countedSnapshot) OpenFile(name string) (io.ReadCloser, error) {
	f, err := c.Reader.OpenFile(name)
	if err != nil {
		return nil, err
	}
	return countedFile{f, c.bytes}, nil
}

type countedFile struct {
	io.ReadCloser
	bytes *atomic.Int64
}

// Read implements io.Reader.
func (c countedFile) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}
