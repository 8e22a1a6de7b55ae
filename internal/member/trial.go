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
	// Save takes a snapshot of the current state, before a backup is test-restored over it. If Save returns
	// [raft.ErrBusy], the test is postponed.
	Save func() (raft.SnapshotMeta, error)
	// Damaged is called if the snapshot that was taken before testing a backup turns out to be unreadable.
	Damaged func()
	// Run tests the backup by calling [apply.Trial.Run], and blocks reads of the state machine meanwhile. Its argument
	// is a snapshot of the state before the test, which is used to undo the test. Run must close it.
	Run func(own snapshot.Reader) *apply.Verdict
}

// ErrNotTried means that a backup could not be test-restored, because this member failed to take a snapshot first. The
// test overwrites the member's state, so the snapshot is needed to undo it.
var ErrNotTried = errors.New("the backup is only tried after a snapshot of the present state, " +
	"and that failed")

// Try tests whether this member's state machine can read a backup, if necessary by restoring it temporarily. It returns
// nil if the test had to be postponed, in which case [Restore] triggers it again.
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

// saveOwn takes, verifies and opens a snapshot of the member's current state. The member needs the snapshot to get its
// state back after test-restoring a backup.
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
