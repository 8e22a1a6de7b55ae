package member

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Trial holds the callbacks with which a member tests a backup by restoring it temporarily; see [apply.Trial]. No
// entries are applied while a callback runs.
type Trial struct {
	Store snapshot.Store
	// Save takes a snapshot of the current state, before a backup is test-restored over it. If Save returns
	// [raft.ErrBusy], the test is postponed.
	Save func() (raft.SnapshotMeta, error)
	// Damaged is called if the snapshot that the Save callback took is unreadable.
	Damaged func()
	// Run restores the backup as a test ([apply.Trial.Run]), while blocking reads of the state machine. The given
	// snapshot serves to undo the test, and Run must close it.
	Run func(own snapshot.Reader) *apply.Verdict
}

// ErrNotTried means that a backup could not be test-restored, because this member failed to take a snapshot first. The
// test overwrites the member's state, so the snapshot is needed to undo it.
var ErrNotTried = errors.New("the backup is only tried after a snapshot of the present state, " +
	"and that failed")

// Try tests whether the state machine can read a backup, if necessary by restoring it temporarily. It returns nil if
// the member is busy, and [Restore] then retries.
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
