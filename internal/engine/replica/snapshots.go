package replica

import (
	"context"
	"slices"

	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/raft"
)

// Sound returns an error while this member's state is known to have diverged.
func (r *Replica) Sound() error {
	if slices.Contains(r.view.Load().Configuration.Verification.Diverged, r.opts.ID) {
		return raft.ErrDiverged
	}
	return nil
}

// Snapshotter returns what takes and serves the replica's snapshots, and restores backups.
func (r *Replica) Snapshotter() *snapshotter.Snapshotter { return r.snapshotter }

// Snapshot takes a snapshot of everything that the replica has applied.
func (r *Replica) Snapshot(ctx context.Context) (raft.SnapshotMeta, error) {
	return r.snapshotter.Snapshot(ctx, r.applied.Load(), false)
}

func (r *Replica) proposeRestore(data []byte, done func(raft.Index, any, error)) {
	r.Submit(data, restoreCallback(done), CommandOptions{restore: true}, nil)
}

// restoreCallback is told the outcome of a part of a backup.
type restoreCallback func(raft.Index, any, error)

// Done implements Callback.
func (f restoreCallback) Done(r Result, err error) { f(r.Index, r.Value, err) }
