package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

const (
	exportMagic   = "JRAFTEXP"
	exportEnd     = "JRAFTEND"
	exportVersion = 1
	// exportHead is the size in bytes of an export's header: the magic string and the version.
	exportHead = 12
	// exportTail is the size in bytes of an export's trailer: the string exportEnd and the manifest's checksum.
	exportTail = 12
)

// Export writes a whole snapshot: a header, the manifest, the content of all files, and a trailer. Without the
// trailer, a truncated stream could look complete.
func (f *Files) Export(w io.Writer, last raft.LogID) error {
	snap, err := f.acquire(last)
	if err != nil {
		return err
	}
	defer f.release(snap)
	if snap.manifest.mark {
		return fmt.Errorf("%w with a state up to %v, because the state machine keeps it itself: start "+
			"the member and call Backup", ErrGone, last)
	}
	if _, err := w.Write(snap.manifest.exportHead()); err != nil {
		return fmt.Errorf("snapshot: export: %w", err)
	}
	var writeErr error // an error of w does not mean that the snapshot is damaged
	err = f.contents(snap, func(chunk []byte) error {
		_, writeErr = w.Write(chunk)
		return writeErr
	})
	if err != nil && writeErr == nil {
		return f.noteDamage(snap, err)
	}
	if writeErr == nil {
		_, writeErr = w.Write(snap.manifest.exportEnd())
	}
	if writeErr != nil {
		return fmt.Errorf("snapshot: export: %w", writeErr)
	}
	return nil
}

// exportHead returns the header and the manifest, which precede the files' content in an export.
func (m *manifest) exportHead() []byte {
	return append(binary.LittleEndian.AppendUint32([]byte(exportMagic), exportVersion), m.raw...)
}

// exportEnd returns the trailer of an export.
func (m *manifest) exportEnd() []byte {
	return binary.LittleEndian.AppendUint32([]byte(exportEnd), m.sum)
}

// Import reads what Export wrote, up to its end and no further, and publishes the snapshot. The
// error wraps [raft.ErrCorrupt] if the stream is damaged or incomplete, [raft.ErrWrongCluster] if
// it is from another cluster or group, and [raft.ErrBusy] while another snapshot is being written.
func (f *Files) Import(r io.Reader) (meta raft.SnapshotMeta, err error) {
	m, err := readExportHead(r)
	if err != nil {
		return meta, err
	}
	if err := f.checkOwner(m); err != nil {
		return meta, err
	}
	w, err := f.create(m)
	if err != nil {
		return meta, err
	}
	for i := range m.files {
		if err := w.importFile(r, i); err != nil {
			w.Abort()
			return meta, err
		}
	}
	if err := readExportEnd(r, m); err != nil {
		w.Abort()
		return meta, err
	}
	return w.complete()
}

func readExportEnd(r io.Reader, m *manifest) error {
	end := make([]byte, exportTail)
	if err := readFull(r, end); err != nil {
		return err
	}
	if string(end[:8]) != exportEnd || binary.LittleEndian.Uint32(end[8:]) != m.sum {
		return fmt.Errorf("snapshot: %w: the exported snapshot has no valid end",
			raft.ErrCorrupt)
	}
	return nil
}

func readExportHead(r io.Reader) (*manifest, error) {
	head := make([]byte, exportHead+manifestHead)
	if err := readFull(r, head); err != nil {
		return nil, err
	}
	if string(head[:8]) != exportMagic {
		return nil, fmt.Errorf("snapshot: %w: not an exported snapshot", raft.ErrCorrupt)
	}
	if v := binary.LittleEndian.Uint32(head[8:]); v != exportVersion {
		return nil, failed("import", format.Version("the backup", v, exportVersion))
	}
	size, err := manifestSize(head[exportHead:])
	if err != nil {
		return nil, failed("import", err)
	}
	raw := make([]byte, size)
	n := copy(raw, head[exportHead:])
	if err := readFull(r, raw[n:]); err != nil {
		return nil, err
	}
	m, err := decodeManifest(raw)
	if err == nil && m.mark {
		err = fmt.Errorf("%w: it does not contain the state", raft.ErrCorrupt)
	}
	return m, failed("import", err)
}

func (w *writer) importFile(r io.Reader, i int) error {
	info := &w.m.files[i]
	name := path.Join(w.dir, contentName(i))
	out, err := w.newChunkWriter(name)
	if err != nil {
		return failed("create "+name, err)
	}
	buf := make([]byte, min(info.Size, chunkBytes))
	for c := 0; c < info.chunks() && err == nil; c++ {
		chunk := buf[:info.chunkSize(c)]
		if err = readFull(r, chunk); err == nil && !info.chunkIsIntact(c, chunk) {
			err = fmt.Errorf("%w: chunk %d of file %q has the wrong checksum", raft.ErrCorrupt, c, info.Name)
		}
		if err == nil {
			err = out.add(chunk)
		}
	}
	if err == nil && !out.sum.matches(info) {
		err = fmt.Errorf("%w: file %q does not match the manifest", raft.ErrCorrupt, info.Name)
	}
	return failed("import", errors.Join(err, out.finish()))
}

func readFull(r io.Reader, p []byte) error {
	_, err := io.ReadFull(r, p)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("snapshot: %w: the exported snapshot is truncated", raft.ErrCorrupt)
	}
	return failed("read the backup", err)
}
