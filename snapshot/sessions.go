package snapshot

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/jraft-go/jraft/raft"
)

const (
	// sessionsName is the name of the file with the group's client sessions. It is not a valid name for AddFile, and
	// the file is hidden from the state machine.
	sessionsName = ":sessions"
	// maxSessions limits the size in bytes of a snapshot's client sessions file, which is read into memory. A valid
	// session table is always smaller.
	maxSessions = 256 << 20
)

// AddSessions stores the group's encoded client sessions as a file of the snapshot.
func (w *writer) AddSessions(b []byte) error {
	if err := w.check(); err != nil {
		return err
	}
	if len(b) > maxSessions {
		return w.fail(fmt.Errorf("snapshot: %w: sessions of %d bytes", raft.ErrTooLarge, len(b)))
	}
	out, err := w.newChunkWriter(path.Join(w.dir, contentName(len(w.m.files))))
	if err != nil {
		return w.fail(failed("create the file of the sessions", err))
	}
	for len(b) > 0 && err == nil {
		n := min(len(b), chunkBytes)
		err = out.add(b[:n])
		b = b[n:]
	}
	if err = errors.Join(err, out.finish()); err != nil {
		return w.fail(failed("write the sessions", err))
	}
	w.m.files = append(w.m.files, out.sum.info(sessionsName))
	return nil
}

// Sessions returns the snapshot's encoded client sessions, or nil if it has none.
func (r *reader) Sessions() ([]byte, error) {
	for i := range r.snap.manifest.files {
		if r.snap.manifest.files[i].Name != sessionsName {
			continue
		}
		file, err := r.openFile(i)
		if err != nil {
			return nil, err
		}
		b, err := io.ReadAll(file)
		return b, errors.Join(err, file.Close())
	}
	return nil, nil
}
