package member

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Recovered says which state a member starts with.
type Recovered struct {
	// Kept is the last entry that the state machine had itself; see fsm.Durable.
	Kept raft.Index
	// Snapshot is the newest usable one. What the state machine did not have comes from there.
	Snapshot raft.SnapshotMeta
	// Damaged is the newest one that can't be used. Its last entry and configuration are known.
	Damaged raft.SnapshotMeta
}

// Recover restores the state of a member that starts from its newest usable snapshot. It tells
// passOver why it can't use a newer one. Any other error may be temporary, so the member must not
// start without that snapshot.
func Recover(
	a *apply.Applier, store snapshot.Store, log *logmanager.Stored,
	passOver func(raft.SnapshotMeta, error),
) (r Recovered, err error) {
	if r.Kept, err = a.Begin(); err != nil {
		return r, err
	}
	var reader snapshot.Reader
	for _, meta := range store.All() {
		reader, err = openVerified(a, store, meta)
		if err == nil {
			r.Snapshot = meta
			break
		}
		if !errors.Is(err, raft.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
			return r, fmt.Errorf("can't read snapshot %v: %w; the snapshot itself seems undamaged: start "+
				"again when the cause is removed", meta.Last, err)
		}
		passOver(meta, err)
		if r.Damaged.Last.Index == 0 {
			r.Damaged = meta
		}
	}
	err = checkNotAhead(log, r)
	if reader == nil {
		return r, err
	}
	if err == nil {
		err = a.Restore(reader)
	}
	return r, errors.Join(err, reader.Close())
}

// openVerified opens a snapshot if everything that the applier reads of it is undamaged: a state
// must not be replaced by half. The state may be large, so it is only verified if it is needed.
func openVerified(
	a *apply.Applier, store snapshot.Store, meta raft.SnapshotMeta,
) (snapshot.Reader, error) {
	if a.Lacks(meta) {
		return nil, fmt.Errorf("%w: the state machine has lost entries up to %d, which it had when the "+
			"snapshot was taken", raft.ErrCorrupt, meta.State)
	}
	if a.NeedsState(meta) {
		if err := store.Verify(meta.Last); err != nil {
			return nil, err
		}
	}
	r, err := store.Open(meta.Last)
	if err != nil {
		return nil, err
	}
	if _, err := r.Sessions(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// checkNotAhead refuses a state machine that has entries which the member does not have: other
// commands may get their places in the log.
func checkNotAhead(log *logmanager.Stored, r Recovered) error {
	last := max(log.Last.Index, r.Snapshot.Last.Index)
	// The first entry after an import is the configuration, where another log may have a command.
	isCommand := r.Kept <= max(r.Snapshot.Last.Index, r.Damaged.Last.Index) ||
		!slices.ContainsFunc(log.Configurations, func(e raft.Entry) bool { return e.Index == r.Kept })
	if r.Kept <= last && isCommand {
		return nil
	}
	return fmt.Errorf("%w: the state machine has applied another log up to entry %d; the log in the "+
		"member's directory ends with entry %d. If the directory was moved, mount or restore it. If it "+
		"is lost, or was replaced by Recover or Import, move the data of the state machine away: the "+
		"member then gets the state from its snapshot or from the others. Keep that data until the "+
		"state is there: if no other member has it, this is the only copy", raft.ErrLostLog, r.Kept, last)
}
