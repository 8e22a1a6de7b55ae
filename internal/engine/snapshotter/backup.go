package snapshotter

import (
	"context"
	"errors"
	"io"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Backup takes a snapshot of everything that is applied and writes it to w.
func (s *Snapshotter) Backup(ctx context.Context, w io.Writer) (raft.SnapshotMeta, error) {
	for {
		meta, err := s.Snapshot(ctx, s.o.Applied(), true)
		if err != nil {
			return meta, err
		}
		err = s.o.Store.Export(backupWriter{ctx, s.life, w}, meta.Last)
		if err == nil {
			return meta, nil
		}
		s.replaceDamaged()
		// Retry only if the snapshot is gone because a newer one has replaced it. Nothing has been written to w in that
		// case.
		if newest, _ := s.o.Store.Newest(); !errors.Is(err, snapshot.ErrGone) ||
			newest.Last.Index <= meta.Last.Index {
			return raft.SnapshotMeta{}, err
		}
	}
}

// backupWriter is a writer that fails once the caller's context ends or the member stops.
type backupWriter struct {
	ctx, life context.Context
	w         io.Writer
}

// Write implements io.Writer.
func (b backupWriter) Write(p []byte) (int, error) {
	if err := errors.Join(context.Cause(b.life), b.ctx.Err()); err != nil {
		return 0, err
	}
	return b.w.Write(p)
}
