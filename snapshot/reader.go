package snapshot

import (
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// reader is the [Reader] of a [Files].
type reader struct {
	store  *Files
	snap   *published
	stream *fileReader
	closed bool
}

// Open opens a snapshot for reading.
func (f *Files) Open(last raft.LogID) (Reader, error) {
	snap, err := f.acquire(last)
	if err != nil {
		return nil, err
	}
	r := &reader{store: f, snap: snap}
	if r.stream, err = r.openFile(0); err != nil {
		f.release(snap)
		return nil, err
	}
	return r, nil
}

func (r *reader) Meta() raft.SnapshotMeta { return r.snap.manifest.meta() }

func (r *reader) Files() []string {
	names := make([]string, 0, len(r.snap.manifest.files)-1)
	for _, e := range r.snap.manifest.files[1:] {
		if e.Name != sessionsName {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *reader) OpenFile(name string) (io.ReadCloser, error) {
	for i := range r.snap.manifest.files {
		if i > 0 && name != sessionsName && r.snap.manifest.files[i].Name == name {
			return r.openFile(i)
		}
	}
	return nil, fmt.Errorf("snapshot %v: file %q: %w", r.snap.last, name, fs.ErrNotExist)
}

func (r *reader) openFile(i int) (*fileReader, error) {
	in, err := r.store.open(r.snap, i)
	if err != nil {
		return nil, r.store.noteDamage(r.snap, err)
	}
	return &fileReader{store: r.store, snap: r.snap, in: in}, nil
}

func (r *reader) Read(p []byte) (int, error) { return r.stream.Read(p) }

func (r *reader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	err := r.stream.Close()
	r.store.release(r.snap)
	return err
}

// fileReader reads one file from its beginning. It verifies each chunk before it returns any of it.
type fileReader struct {
	store *Files
	snap  *published
	in    *chunkReader
	next  int    // the index of the next chunk to read
	buf   []byte // the current chunk
	rest  []byte // the part of buf that Read has not returned yet
	err   error
}

func (r *fileReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, r.err
	}
	if len(r.rest) == 0 {
		if r.err == nil && r.next == r.in.chunks() {
			r.err = io.EOF
		}
		if r.err != nil {
			return 0, r.err
		}
		if r.buf, r.err = r.in.read(r.next, r.buf); r.err != nil {
			return 0, r.store.noteDamage(r.snap, r.err)
		}
		r.rest = r.buf
		r.next++
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// TryLink implements [vfs.Linker].
func (r *fileReader) TryLink(path string) bool {
	if !vfs.IsOSFile(r.in.file) || r.store.mustCopy() {
		return false
	}
	// The file on disk is longer if it is a whole backup, or if the state machine has appended to it since AddFile.
	size, err := r.in.file.Size()
	return err == nil && size == r.in.Size && vfs.OS().Link(r.in.path, path) == nil
}

func (r *fileReader) Close() error { return failed("close "+r.in.path, r.in.file.Close()) }
