package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/raft"
)

// errWitness is returned when a call needs a state machine, which a witness lacks. It wraps ErrNotLeader, so that
// callers try another member.
var errWitness = fmt.Errorf("%w: this member is a witness, which has no state; call a full member",
	raft.ErrNotLeader)

// CheckFull returns an error if this member is a witness.
func (r *Replica) CheckFull() error {
	if r.opts.Witness {
		return errWitness
	}
	return nil
}

// Sound returns an error if this member is a witness, or if its state is known to have diverged from the other members.
func (r *Replica) Sound() error {
	if slices.Contains(r.view.Load().Configuration.Verification.Diverged, r.opts.ID) {
		return raft.ErrDiverged
	}
	return r.CheckFull()
}

// Snapshotter returns the component that takes and serves the replica's snapshots, and restores backups.
func (r *Replica) Snapshotter() *snapshotter.Snapshotter { return r.snapshotter }

// Snapshot takes a snapshot of everything that the replica has applied.
func (r *Replica) Snapshot(ctx context.Context) (raft.SnapshotMeta, error) {
	return r.snapshotter.Snapshot(ctx, r.applied.Load(), false)
}

func (r *Replica) proposeRestore(data []byte, done func(raft.Index, any, error)) {
	r.Submit(data, restoreCallback(done), CommandOptions{restore: true}, nil)
}

// restoreCallback receives the outcome of proposing one chunk of a backup.
type restoreCallback func(raft.Index, any, error)

// Done implements Callback.
func (f restoreCallback) Done(r Result, err error) { f(r.Index, r.Value, err) }
