package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrCatchingUp means that no snapshot can be taken yet, because the member is still replaying its log after a restart.
// The replay must first reach the index that the state machine has in its own storage ([fsm.Durable]).
var ErrCatchingUp = fmt.Errorf("%w: this member has just started, and still reads the entries "+
	"that its state machine has already; try again later", raft.ErrBusy)

// Begin returns the index that a [fsm.Durable] state machine has already applied, or 0 for other state machines.
// Entries up to that index are replayed only to rebuild the Applier's state, such as client sessions. Call Begin before
// any other method.
func (a *Applier) Begin() (kept raft.Index, err error) {
	if a.durable == nil {
		return 0, nil
	}
	finished := false
	defer func() {
		a.checkReturned(finished, recover())
		if a.fault != nil {
			err = a.fault
		}
	}()
	a.kept, err = a.durable.Applied()
	a.replay.end = a.kept
	finished = true
	if err != nil {
		err = fmt.Errorf("Applied of the state machine failed: %w", err)
	}
	return a.kept, err
}

// Lacks reports whether a metadata-only snapshot is unusable. Such a snapshot relies on the state machine's own storage
// for the data, so it is unusable if that storage is behind the snapshot.
func (a *Applier) Lacks(meta raft.SnapshotMeta) bool {
	return meta.Mark && meta.State > a.kept && !a.witness
}

// NeedsState reports whether restoring the snapshot requires reading its state machine data. If not, [Applier.Restore]
// loads only the configuration and the client sessions.
func (a *Applier) NeedsState(meta raft.SnapshotMeta) bool {
	// No command lies between meta.State and meta.Last, so a state machine that reports such an index can't be trusted.
	// It may hold leftover data from a crash during a test restore of a backup ([Trial]).
	doubtful := !meta.Mark && (meta.State < a.kept || (a.kept > 0 && a.kept == a.ExistingData)) && a.kept < meta.Last.Index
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
