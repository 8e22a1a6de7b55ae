package inspect

import (
	"fmt"
	"io"
	"os"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// stage returns temporary storage for a backup that is about to be restored. If original is not nil, it must contain
// the bytes that will be written. Otherwise they are kept where the program keeps its state, in memory or on disk.
func (r *request) stage(cluster string, group raft.GroupID, original io.ReaderAt) (snapshot.Staged, error) {
	if original != nil || r.State == nil {
		return stageWithoutFile(cluster, group, original)
	}
	f, err := vfs.TempFile()
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, tempDirHint)
	}
	s := stagedInFile{file: f, discard: r.cleanups.add(func() {
		// The content is no longer needed.
		_ = f.Close()
	})}
	s.Staged, err = stageWithoutFile(cluster, group, f)
	return s, err
}

// stagedInFile keeps a backup in a temporary file, from which the embedded Staged reads.
type stagedInFile struct {
	snapshot.Staged
	file    *os.File
	discard func()
}

// Write implements io.Writer.
func (s stagedInFile) Write(p []byte) (int, error) {
	if n, err := s.file.Write(p); err != nil {
		return n, fmt.Errorf("%w%s", err, tempDirHint)
	}
	return s.Staged.Write(p)
}

// Close implements io.Closer.
func (s stagedInFile) Close() error {
	defer s.discard()
	return s.Staged.Close()
}

// stageWithoutFile keeps written bytes in memory if original is nil. Otherwise it discards them, and reads from original.
func stageWithoutFile(cluster string, group raft.GroupID, original io.ReaderAt) (snapshot.Staged, error) {
	files := stagingFS{FS: vfs.ReadOnly(), file: &stagingFile{original: original}}
	// Create can't fail here: vfs.ReadOnly only pretends to create the file, and discards all writes.
	files.file.File, _ = files.FS.Create("")
	store, err := snapshot.Open(files, "backup", snapshot.Options{Cluster: cluster, Group: group, Peer: "inspect"})
	if err != nil {
		return nil, err
	}
	return store.Stage() // the store holds no resource, so it needs no Close
}

// stagingFS is a fake file system with a single file, which holds the backup being restored. Every path opens that
// file.
type stagingFS struct {
	vfs.FS
	file *stagingFile
}

func (stagingFS) List(string) ([]string, error)           { return nil, nil }
func (s stagingFS) Lock(string, string) (vfs.Lock, error) { return s.file, nil }
func (s stagingFS) Create(string) (vfs.File, error)       { return s.file, nil }
func (s stagingFS) Open(string) (vfs.File, error)         { return s.file, nil }
func (s stagingFS) OpenRead(string) (vfs.File, error)     { return s.file, nil }

// pageBytes is the size of the chunks in which a backup is stored in memory. Chunks avoid copying the whole backup as
// it grows.
const pageBytes = 1 << 20

// stagingFile is a file that is only appended to.
type stagingFile struct {
	vfs.File
	original io.ReaderAt
	pages    [][]byte
	size     int64
}

func (f *stagingFile) Check() error         { return nil }
func (f *stagingFile) Size() (int64, error) { return f.size, nil }

func (f *stagingFile) WriteAt(p []byte, _ int64) (int, error) {
	for rest := p; f.original == nil && len(rest) > 0; {
		if len(f.pages) == 0 || len(f.pages[len(f.pages)-1]) == pageBytes {
			f.pages = append(f.pages, make([]byte, 0, min(f.size, pageBytes)))
		}
		page := &f.pages[len(f.pages)-1]
		n := min(len(rest), pageBytes-len(*page))
		*page, rest = append(*page, rest[:n]...), rest[n:]
	}
	f.size += int64(len(p))
	return len(p), nil
}

func (f *stagingFile) ReadAt(p []byte, at int64) (n int, err error) {
	if f.original != nil {
		return f.original.ReadAt(p, at)
	}
	for n < len(p) {
		next := at + int64(n)
		if next >= f.size {
			return n, io.EOF
		}
		n += copy(p[n:], f.pages[next/pageBytes][next%pageBytes:])
	}
	return n, nil
}
