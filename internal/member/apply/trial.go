package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trial tests whether the state machine can read a backup, by restoring it temporarily on one member. A Trial is valid
// only during a call of [Applier].Try.
//
// The test uses two log entries with no command between them: one begins an empty restore, and one aborts it. They have
// no effect on other members, or in a replay. The testing member loads the backup at the first index, and reloads its
// real state at the second.
//
// This keeps the applied index increasing. It also reveals a crash during the test: a [fsm.Durable] state machine that
// restarts at the first index still contains the backup.
type Trial struct {
	// ID is the restore ID in the log entries that requested this trial of a restore.
	ID    uint64
	a     *Applier
	first raft.LogID
}

// Verdict is the outcome of testing whether the state machine can read a backup ([Trial]). It is delivered like a
// command's result, to the proposer of the log entry that triggered the test.
type Verdict struct {
	// Err is the reason why the backup was rejected. It is nil if the backup can be restored.
	Err error
	// Finish, if not nil, does the rest of the test while entries are applied, and passes the final verdict to done. The
	// proposer must call it, in a new goroutine.
	Finish func(done func(*Verdict))
	// Preloads is set if this member will load the backup in the background, once it has all data.
	Preloads bool
}

// ErrUnreadable means that the state machine rejected a backup in the test ([Trial]) that precedes a restore.
var ErrUnreadable = fmt.Errorf("%w: the state machine can't read the backup", raft.ErrFormat)

// abort applies an entry that cancels the restore of a backup, and discards the chunks received so far.
//
// If no command was applied since the restore began, the entry may be a request to test a backup ([Trial]), so abort
// calls a.Try.
func (a *Applier) abort(e *raft.Entry) (result any, ok bool) {
	t := Trial{a.staging.ID, a, raft.LogID{Term: a.staging.term, Index: a.staging.First}}
	a.discard()
	if a.Try == nil || a.kept >= t.first.Index {
		return nil, true
	}
	// Mark e as applied now, so that a snapshot taken by the callback a.Try ends at e.
	a.applied, a.trying = e.ID(), true
	if a.Progress != nil {
		a.Progress(e.Index)
	}
	if v := a.Try(t); v != nil {
		result = v
	}
	a.trying = false
	return result, a.fault == nil
}

// Check tries to accept or reject the backup without restoring it. It returns nil if it can't decide, and the caller
// must then test the backup with [Trial.Run].
func (t Trial) Check(backup Snapshot) *Verdict {
	if err := t.a.checkBackupVersion(backup.Meta()); err != nil {
		return &Verdict{Err: err}
	}
	if _, err := t.a.readSessions(backup); err != nil {
		return &Verdict{Err: err}
	}
	meta := t.a.placed(backup, t.first)
	if loader := t.a.newLoader(); loader != nil {
		check := func() error { return t.a.readBackup(backup, meta, checkInBackground, loader.CheckBackup) }
		return &Verdict{Finish: func(done func(*Verdict)) {
			runGuarded(check, func(err error) { done(&Verdict{Err: verdictOf(err).Err, Preloads: true}) })
		}}
	}
	if c, ok := t.a.machine.(fsm.BackupChecker); ok {
		return verdictOf(t.a.readBackup(backup, meta, checkBackup, c.CheckBackup))
	}
	return nil
}

// checkBackupVersion rejects a backup whose application version is newer than the group's, because some members may be
// unable to read it.
func (a *Applier) checkBackupVersion(backup raft.SnapshotMeta) error {
	if v := backup.Configuration.Version; v > a.members.Version {
		return fmt.Errorf("%w: the backup is of version %d, but the group has version %d: upgrade all "+
			"members first, and start or remove any member that has never run; the group keeps its state", raft.ErrVersion, v, a.members.Version)
	}
	return nil
}

// CanReturnTo reports whether the snapshot holds the member's full current state. Only such a snapshot can undo a test
// restore.
func (t Trial) CanReturnTo(own raft.SnapshotMeta) bool {
	return own.Last == t.a.applied && own.State == own.Last.Index && !own.Mark
}

// Run tests whether the state machine can restore the backup. The second argument must be a durable snapshot of the
// state before the test. Run always restores that snapshot afterwards, because even a failed restore may have
// overwritten a part of the state. Nobody may read the state during Run.
//
// If the snapshot can't be restored, the member fails and Run returns nil.
func (t Trial) Run(backup, own Snapshot) *Verdict {
	a := t.a
	refusal := a.readBackup(backup, a.placed(backup, t.first), tryBackup, a.machine.Restore)
	err := a.restoreStored(own)
	a.kept = a.applied.Index
	if err == nil && a.durable != nil {
		// Call Applied only for its side effect, which is to sync the state machine's storage. Otherwise a power loss
		// could bring back the data of the backup that was just tested.
		_, err = a.durable.Applied()
	}
	if err != nil {
		a.fault = fmt.Errorf("apply: after trying a backup, the state machine failed to restore its own "+
			"snapshot %v: %w; the group is unchanged: remove the cause, and start this member again",
			a.applied, err)
		return nil
	}
	a.configure(a.members)
	return verdictOf(refusal)
}

func verdictOf(refusal error) *Verdict {
	if refusal != nil {
		refusal = fmt.Errorf("%w, so the group keeps its state: %w", ErrUnreadable, refusal)
	}
	return &Verdict{Err: refusal}
}

// errLeftByTrial means that a test restore was interrupted, and the snapshot needed to undo it is lost.
var errLeftByTrial = fmt.Errorf("%w: the state machine holds a backup that this member was trying "+
	"when it ended, and the snapshot of its real state is lost. Move the data of the state machine "+
	"away: the member then gets the state from the others", raft.ErrCorrupt)
