package member

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Trial holds the host's functions for a trial restore ([apply.Trial]), in which one member restores a backup to find
// out whether it is readable. The applier blocks during each step.
type Trial struct {
	Store snapshot.Store
	// Save takes a snapshot of the current state. If it returns [raft.ErrBusy], the trial is postponed.
	Save func() (raft.SnapshotMeta, error)
	// Damaged is called if the snapshot that Save took can't be read back.
	Damaged func()
	// Run calls [apply.Trial.Run] while it blocks reads of the state machine, and then closes own.
	Run func(own snapshot.Reader) *apply.Verdict
}

// ErrNotTried means that a trial restore was skipped, because this member could not take the snapshot from which it
// would restore its own state afterwards.
var ErrNotTried = errors.New("the backup is only tried after a snapshot of the present state, " +
	"and that failed")

// Try restores a backup on this member's state machine as a trial, and returns whether the backup is readable. It
// returns nil if the trial was postponed; the sender then asks again.
func (h Trial) Try(t apply.Trial, backup apply.Snapshot) *apply.Verdict {
	if v := t.Check(backup); v != nil {
		return v
	}
	own, err := h.saveOwn(t)
	switch {
	case errors.Is(err, raft.ErrBusy):
		return nil
	case err != nil:
		return &apply.Verdict{
			Err: fmt.Errorf("%w: %w; remove the cause, or restore on another member", ErrNotTried, err),
		}
	}
	return h.Run(own)
}

// saveOwn takes, verifies and opens the snapshot from which the member's own state is restored after the trial.
func (h Trial) saveOwn(t apply.Trial) (snapshot.Reader, error) {
	meta, err := h.Save()
	if err != nil {
		return nil, err
	}
	if !t.CanReturnTo(meta) {
		return nil, raft.ErrBusy // a newer snapshot was installed in the meantime
	}
	if err := h.Store.Verify(meta.Last); err != nil {
		h.Damaged()
		return nil, err
	}
	return h.Store.Open(meta.Last)
}
