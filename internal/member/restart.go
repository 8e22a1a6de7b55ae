package member

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Recovered describes the state that a member starts with.
type Recovered struct {
	// Kept is the last index that a durable state machine already had in its own storage. See fsm.Durable.
	Kept raft.Index
	// Snapshot is the newest usable snapshot. It was restored, unless the state machine had already persisted its
	// contents.
	Snapshot raft.SnapshotMeta
	// Damaged is the newest snapshot that was skipped as unusable. Its last entry and configuration are still known.
	Damaged raft.SnapshotMeta
}

// Recover restores a starting member's state from its newest usable snapshot. It skips snapshots that are corrupt or
// missing, and reports each to onSkip. Any other error may be temporary, so Recover fails instead of skipping the
// snapshot.
func Recover(
	a *apply.Applier, store snapshot.Store, log *logmanager.Stored,
	onSkip func(raft.SnapshotMeta, error),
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
		onSkip(meta, err)
		if r.Damaged.Last.Index == 0 {
			r.Damaged = meta
		}
	}
	foreseeConfigurations(a, log, &r)
	err = checkNotAhead(log, r)
	if reader == nil {
		return r, err
	}
	if err == nil {
		err = core.CheckSnapshotIsOwn(r.Snapshot, store.All(), log)
	}
	if err == nil {
		err = a.Restore(reader)
	}
	return r, errors.Join(err, reader.Close())
}

// CommitHint returns [core.Core.CommitHint], which a host may store for the member's next start.
func (m *Member[C]) CommitHint() (core.CommitHint, bool) { return m.core.CommitHint() }

// LifeHint returns [core.Core.LifeHint], which a host may store instead of the commit hint.
func (m *Member[C]) LifeHint() (core.CommitHint, bool) { return m.core.LifeHint() }

// Served returns [core.Core.Served], which a host may store for the member's next start.
func (m *Member[C]) Served() core.Served { return m.core.Served() }

// IsLearner returns [core.Core.IsLearner].
func (m *Member[C]) IsLearner() bool { return m.core.IsLearner() }

// RecallCommit calls [core.Core.RecallCommit]. A host may call it only before the member's first turn.
func (m *Member[C]) RecallCommit(h core.CommitHint) raft.Index { return m.core.RecallCommit(h) }

// foreseeConfigurations passes the configurations that a durable state machine has seen since the snapshot to the applier.
func foreseeConfigurations(a *apply.Applier, log *logmanager.Stored, r *Recovered) {
	a.Foresee(r.Damaged.Configuration)
	for _, e := range log.Configurations {
		// An entry that a snapshot covers may never have been committed.
		if e.Index <= r.Snapshot.Last.Index || e.Index > r.Kept {
			continue
		}
		// The core reports a configuration that can't be decoded.
		if c, err := raft.DecodeConfiguration(e.Index, e.Data); err == nil {
			a.Foresee(c)
		}
	}
}

// openVerified verifies and opens a snapshot, so that a restore can't fail halfway on damaged data. The state machine's
// data may be large, so it is verified only if it will be restored.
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

// checkNotAhead returns an error if the state machine's own storage contains entries that the member's log lacks.
// Starting would be unsafe, because the group could commit different commands at those indexes.
func checkNotAhead(log *logmanager.Stored, r Recovered) error {
	last := max(log.Last.Index, r.Snapshot.Last.Index)
	// r.Kept is the index of the last command that the state machine has persisted. If the log has a configuration
	// entry there, the log must have been replaced, for example by importing a backup.
	isCommand := r.Kept <= max(r.Snapshot.Last.Index, r.Damaged.Last.Index) ||
		!slices.ContainsFunc(log.Configurations, func(e raft.Entry) bool { return e.Index == r.Kept })
	if r.Kept <= last && isCommand {
		return nil
	}
	existing := ""
	if log.Last.Term == 0 {
		existing = fmt.Sprintf(". To begin a new group with that data instead, start on an empty directory, as the only "+
			"voter, with BootstrapIfEmpty and Options.FirstIndex %d", r.Kept+1)
	}
	return fmt.Errorf("%w: the state machine has applied another log up to entry %d; the log in the "+
		"member's directory ends with entry %d. If the directory was moved, mount or restore it. If it "+
		"is lost, or was replaced by Recover or Import, move the data of the state machine away: the "+
		"member then gets the state from its snapshot or from the others. Keep that data until the "+
		"state is there: if no other member has it, this is the only copy%s", raft.ErrLostLog, r.Kept, last, existing)
}
