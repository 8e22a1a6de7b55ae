package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// writer is the [Writer] of a [Files].
type writer struct {
	store  *Files
	dir    string
	m      *manifest
	stream *chunkWriter
	// buf collects the bytes passed to Write until they fill a chunk.
	buf   []byte
	names map[string]bool
	// linked describes the files that AddFile has linked.
	linked linkedFiles
	// wrote, if not nil, is called after each write to the disk, and may block to limit the rate. See writer.Pace.
	wrote func(bytes int) error
	// counted, if not nil, grows with each Write. See writer.Count.
	counted *atomic.Int64
	overlap overlap
	err     error
	closed  bool
}

// Create begins a snapshot.
func (f *Files) Create(meta raft.SnapshotMeta) (Writer, error) {
	last, c := meta.Last, meta.Configuration
	if last.Index == 0 || c.Index > last.Index || meta.State > last.Index {
		return nil, fmt.Errorf("snapshot: last entry %v and configuration of entry %d don't fit",
			last, c.Index)
	}
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	w, err := f.create(&manifest{cluster: f.o.Cluster, group: f.o.Group, peer: f.o.Peer, last: last,
		configuration: c.Clone(), time: meta.Time, mark: meta.Mark, restored: meta.Restored,
		state: cmp.Or(meta.State, last.Index), files: make([]fileInfo, 1)})
	if err != nil {
		return nil, err
	}
	w.stream, err = w.newChunkWriter(path.Join(w.dir, contentName(0)))
	if err != nil {
		err = failed("create the stream", err)
		w.fail(err)
		w.Abort()
		return nil, err
	}
	w.names, w.linked = map[string]bool{}, linkedFiles{}
	return w, nil
}

// create begins the snapshot that m describes, in a new directory.
func (f *Files) create(m *manifest) (*writer, error) {
	if snap := f.acquireSuperseding(m); snap != nil {
		f.release(snap)
		return nil, fmt.Errorf("snapshot %v already exists: %w", m.last, fs.ErrExist)
	}
	if err := f.begin(&f.writing, "written"); err != nil {
		return nil, err
	}
	dir, err := f.makeEmpty(newPrefix + suffix(m.last))
	if err != nil {
		f.end(&f.writing)
		return nil, err
	}
	return &writer{store: f, dir: dir, m: m}, nil
}

func (w *writer) fail(err error) error {
	if w.err == nil {
		w.err = err
	}
	return w.err
}

// check returns an error if the writer has failed or is closed.
func (w *writer) check() error {
	if w.err == nil && w.closed {
		return fmt.Errorf("snapshot: %w: the writer is closed", raft.ErrStopped)
	}
	return w.err
}

// Write appends to the snapshot's main state file.
func (w *writer) Write(p []byte) (n int, err error) {
	if err := w.check(); err != nil {
		return 0, err
	}
	if w.counted != nil {
		w.counted.Add(int64(len(p)))
	}
	for len(p) > 0 {
		k := min(len(p), chunkBytes-len(w.buf))
		w.buf = append(w.buf, p[:k]...)
		n, p = n+k, p[k:]
		if len(w.buf) == chunkBytes {
			if err := w.flush(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func (w *writer) flush() error {
	if len(w.buf) > 0 {
		if err := w.addChunk(w.stream, w.buf); err != nil {
			return w.fail(failed("write the stream", err))
		}
		w.buf = w.buf[:0]
	}
	return nil
}

// Pace sets a function that is called after each piece is written to the disk. The function may block to limit the
// rate, and its error fails the snapshot.
func (w *writer) Pace(wrote func(bytes int) error) { w.wrote = wrote }

// Count makes each Write add its size to a counter. That shows the progress of a Saver that needs long to fill a chunk.
func (w *writer) Count(bytes *atomic.Int64) { w.counted = bytes }

func (w *writer) pace(bytes int) error {
	if w.wrote == nil {
		return nil
	}
	return w.wrote(bytes)
}

// addChunk appends a chunk to a file, piece by piece.
func (w *writer) addChunk(to *chunkWriter, chunk []byte) error {
	for piece := range slices.Chunk(chunk, pieceBytes) {
		if err := to.add(piece); err != nil {
			return err
		}
		if err := w.pace(len(piece)); err != nil {
			return err
		}
	}
	return nil
}

// AddFile links or copies a file.
func (w *writer) AddFile(name, from string) error {
	if err := w.check(); err != nil {
		return err
	}
	if err := ValidName(name); err != nil {
		return w.fail(err)
	}
	if w.names[name] {
		return w.fail(fmt.Errorf("snapshot: file %q was added twice: %w", name, fs.ErrExist))
	}
	w.names[name] = true
	to := path.Join(w.dir, contentName(len(w.m.files)))
	add := w.addLinked
	if w.store.mustCopy() || w.store.files.Link(from, to) != nil {
		add = w.addCopy
	}
	info, err := add(name, from, to)
	if err != nil {
		return w.fail(failed(fmt.Sprintf("add file %q from %s", name, from), err))
	}
	w.m.files = append(w.m.files, info)
	return nil
}

// addCopy copies a file into the snapshot's directory, and returns its size and checksums.
func (w *writer) addCopy(name, from, to string) (info fileInfo, err error) {
	in, err := w.store.sources.OpenRead(from)
	if err != nil {
		return fileInfo{}, err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	size, err := in.Size()
	if err != nil {
		return fileInfo{}, err
	}
	out, err := w.newChunkWriter(to)
	if err != nil {
		return fileInfo{}, err
	}
	err = readPieces(in, size, chunkBytes, func(c []byte) error { return w.addChunk(out, c) })
	if err = errors.Join(err, out.finish()); err != nil {
		return fileInfo{}, err
	}
	return out.sum.info(name), nil
}

// addLinked syncs a hard-linked file, and computes its checksums. It flushes in small, rate-limited steps, because the
// whole file may still be dirty in the page cache.
func (w *writer) addLinked(name, from, to string) (info fileInfo, err error) {
	file, notWritable := w.store.files.Open(to)
	// The file may be read-only, so try again without write access.
	if notWritable != nil {
		if file, err = w.store.files.OpenRead(to); err != nil {
			return fileInfo{}, err
		}
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return fileInfo{}, err
	}
	// Creating the link has just changed the directory.
	stamp := vfs.StampOf(file, w.dir)
	sum := w.overlap.newDigest()
	var notSynced error
	err = readPieces(file, size, pieceBytes, func(piece []byte) error {
		notSynced = writeBack(file, piece, sum.size)
		if notSynced != nil {
			return notSynced
		}
		sum.add(piece)
		return w.pace(len(piece))
	})
	if err == nil {
		var now int64
		if now, err = file.Size(); err == nil && now != size { // somebody is still writing to it
			err = fmt.Errorf("it grew from %d to %d bytes while it was added", size, now)
		}
	}
	if err == nil {
		notSynced = file.Sync()
		err = notSynced
	}
	if notSynced != nil {
		err = errors.Join(err, notWritable, w.store.stopLinking(notSynced))
	}
	info = sum.info(name)
	if err == nil {
		err = w.noteLinked(name, from, linkedFile{stamp, info.SHA256})
	}
	return info, err
}

// readPieces calls yield with each piece of a file.
func readPieces(in vfs.File, size, pieceSize int64, yield func(piece []byte) error) error {
	buf := make([]byte, min(size, pieceSize))
	for at := int64(0); at < size; at += int64(len(buf)) {
		buf = buf[:min(pieceSize, size-at)]
		if n, err := in.ReadAt(buf, at); n < len(buf) {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF // the file was truncated in the meantime
			}
			return err
		}
		if err := yield(buf); err != nil {
			return err
		}
	}
	return nil
}

// Commit publishes the snapshot.
func (w *writer) Commit() (raft.SnapshotMeta, error) {
	if err := w.check(); err != nil {
		w.Abort()
		return raft.SnapshotMeta{}, err
	}
	if w.flush() == nil {
		stream := w.stream
		w.stream = nil
		if err := stream.finish(); err != nil {
			w.fail(failed("sync the stream", err))
		}
		w.m.files[0] = stream.sum.info("")
	}
	return w.complete()
}

// complete writes the manifest and publishes the snapshot, whose files must already be durable.
func (w *writer) complete() (meta raft.SnapshotMeta, err error) {
	defer w.Abort()
	if w.err != nil {
		return meta, w.err
	}
	if w.m.raw == nil {
		if err := w.m.encode(); err != nil {
			return meta, w.fail(err)
		}
	}
	if err := writeFile(w.store.files, path.Join(w.dir, manifestName), w.m.raw); err != nil {
		return meta, w.fail(failed("write the manifest", err))
	}
	if meta, err = w.store.publish(w.dir, w.m); err != nil {
		return meta, w.fail(err)
	}
	w.store.rememberLinked(w.linked)
	w.end()
	return meta, nil
}

// Abort discards the snapshot. Files that can't be removed now are removed by a later [Files.Collect].
func (w *writer) Abort() {
	if w.closed {
		return
	}
	if w.stream != nil {
		if err := w.stream.file.Close(); err != nil {
			w.store.o.Logger.Debug("snapshot: can't close the state file of an aborted snapshot", "error", err)
		}
	}
	if err := w.store.removeTemporary(w.dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.store.o.Logger.Debug("snapshot: can't remove the directory of an aborted snapshot", "dir", w.dir, "error", err)
	}
	w.end()
}

func (w *writer) end() {
	w.closed = true
	w.store.end(&w.store.writing)
}
