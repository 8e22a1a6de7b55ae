package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrCatchingUp means that no snapshot can be taken yet, because the member is still replaying its log after a restart.
// The replay must first reach the index that the state machine has in its own storage ([fsm.Durable]).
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

// Lacks reports whether a metadata-only snapshot is unusable. Such a snapshot relies on the state machine's own storage
// for the data, so it is unusable if that storage is behind the snapshot.
func (a *Applier) Lacks(meta raft.SnapshotMeta) bool {
	return meta.Mark && meta.State > a.kept && !a.witness
}

// NeedsState reports whether restoring the snapshot requires reading its state machine data. If not, [Applier.Restore]
// loads only the configuration and the client sessions.
func (a *Applier) NeedsState(meta raft.SnapshotMeta) bool {
	// Distrust the state machine if its index (a.kept) lies between the snapshot's last command (meta.State) and last
	// entry (meta.Last). No command has such an index. The member may have crashed while testing a backup ([Trial]),
	// and left the backup's data in the state machine.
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
