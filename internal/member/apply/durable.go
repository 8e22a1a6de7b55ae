package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrCatchingUp means that there is no snapshot yet: a [fsm.Durable] state machine has entries that
// the applier has not read again since the start.
var ErrCatchingUp = fmt.Errorf("%w: this member has just started, and still reads the entries "+
	"that its state machine has already; try again later", raft.ErrBusy)

// Begin asks a [fsm.Durable] state machine up to where it has applied the log. These entries are
// not applied again. What the applier itself knows, such as the sessions, still follows from them.
// Begin must be called before anything else; for another state machine it does nothing.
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

// Lacks reports whether a snapshot contains no state (see [Cut].Mark), and the state machine has
// lost the state that the snapshot stands for.
func (a *Applier) Lacks(meta raft.SnapshotMeta) bool {
	return meta.Mark && meta.State > a.kept && !a.witness
}

// NeedsState reports whether Restore would read the state in a snapshot, and not only its
// configuration and sessions.
func (a *Applier) NeedsState(meta raft.SnapshotMeta) bool {
	// No command has an index between these two, so the state may be that of a [Trial].
	doubtful := !meta.Mark && meta.State < a.kept && a.kept < meta.Last.Index
	return !a.witness && (a.durable == nil || meta.State > a.kept || doubtful)
}

// makeDurable has a [fsm.Durable] state machine make everything durable that was applied.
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
