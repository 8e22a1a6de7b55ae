package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrCatchingUp means that no snapshot can be taken yet, because a [fsm.Durable] state machine already contains entries
// that the applier has not replayed since the restart.
var ErrCatchingUp = fmt.Errorf("%w: this member has just started, and still reads the entries "+
	"that its state machine has already; try again later", raft.ErrBusy)

// Begin asks a [fsm.Durable] state machine up to which index it has applied the log. Those entries are not passed to it
// again, but the applier still replays them to rebuild its own state, such as the sessions. Begin must be called before
// any other method. For other state machines it does nothing.
func (a *Applier) Begin() (kept raft.Index, err error) {
	if a.durable == nil {
		return 0, nil
	}
	finished := false
	defer func() {
		if a.checkReturned(finished, recover()); a.fault != nil {
			err = a.fault
		}
	}()
	a.kept, err = a.durable.Applied()
	finished = true
	if err != nil {
		err = fmt.Errorf("Applied of the state machine failed: %w", err)
	}
	return a.kept, err
}

// Lacks reports whether a snapshot is unusable because it has only metadata (see [Cut].Mark), and the state machine has
// lost the state that the snapshot refers to.
func (a *Applier) Lacks(meta raft.SnapshotMeta) bool {
	return meta.Mark && meta.State > a.kept && !a.witness
}

// NeedsState reports whether Restore would read the state in a snapshot, and not only its
// configuration and sessions.
func (a *Applier) NeedsState(meta raft.SnapshotMeta) bool {
	// The entries after meta.State, up to meta.Last, contain no command, so a state machine normally never reports an
	// index between the two. If it does, the member may have crashed while test-restoring a backup ([Trial]), and the
	// state can't be trusted.
	doubtful := !meta.Mark && meta.State < a.kept && a.kept < meta.Last.Index
	return !a.witness && (a.durable == nil || meta.State > a.kept || doubtful)
}

// makeDurable makes a [fsm.Durable] state machine sync everything that was applied, and checks the index that it
// reports.
func (a *Applier) makeDurable() error {
	if a.durable == nil {
		return nil
	}
	got, err := a.durable.Applied()
	switch {
	case err != nil:
		return fmt.Errorf("apply: Applied of the state machine failed at index %d: %w", a.at, err)
	case got < a.kept || got > a.applied.Index:
		return fmt.Errorf("apply: Applied of the state machine returned %d, although the last command "+
			"that it was given has index %d: store the index of each entry, and of each snapshot "+
			"that is restored, together with its effect", got, a.kept)
	}
	return nil
}
