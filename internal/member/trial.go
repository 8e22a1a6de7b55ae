package member

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Trial is what a host provides for an [apply.Trial], in which one member restores a backup to find
// out whether it is readable. The applier waits for each step.
type Trial struct {
	Store snapshot.Store
	// Save takes a snapshot of the present state. With [raft.ErrBusy] the trial is postponed.
	Save func() (raft.SnapshotMeta, error)
	// Damaged reports that this snapshot can't be read back.
	Damaged func()
	// Run calls [apply.Trial.Run] while it keeps readers out, and closes own.
	Run func(own snapshot.Reader) *apply.Verdict
}

// ErrNotTried means that a backup was not tried, because this member could not have returned to its
// own state afterwards.
var ErrNotTried = errors.New("the backup is only tried after a snapshot of the present state, " +
	"and that failed")

// Try tries a backup on this member's state machine, and returns whether it is readable; nil: that
// is not known yet, and the sender asks again.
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

// saveOwn takes, verifies and opens the snapshot that a trial returns to.
func (h Trial) saveOwn(t apply.Trial) (snapshot.Reader, error) {
	meta, err := h.Save()
	if err != nil {
		return nil, err
	}
	if !t.CanReturnTo(meta) {
		return nil, raft.ErrBusy // a newer one was installed
	}
	if err := h.Store.Verify(meta.Last); err != nil {
		h.Damaged()
		return nil, err
	}
	return h.Store.Open(meta.Last)
}
