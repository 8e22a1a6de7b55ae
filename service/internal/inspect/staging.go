package inspect

import (
	"io"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// stage returns temporary storage for a backup that is about to be restored, without writing to the disk. If original
// is nil, written bytes are kept in memory. Otherwise writes are discarded and reads are served from original, which
// must contain the same bytes.
func stage(cluster string, group raft.GroupID, original io.ReaderAt) (snapshot.Staged, error) {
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
