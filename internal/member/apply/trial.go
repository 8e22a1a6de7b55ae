package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trial is a test restore of a backup on one member. It checks that the state machine can read the backup before the
// backup is sent to the other members. A Trial is valid during a call of [Applier].Try.
//
// A trial needs two log entries with no command between them. The first begins a dummy restore without data, and the
// second aborts it. On other members, and when replayed after a restart, these entries change nothing. The testing
// member restores the backup at the first entry's index, and restores its real state at the second entry's index.
//
// Using two indexes keeps the state machine's applied index increasing. It also reveals a crash during the test: a
// [fsm.Durable] state machine that reports the first index does not contain the real state.
type Trial struct {
	// ID is the restore ID in the two log entries that trigger this test restore.
	ID    uint64
	a     *Applier
	first raft.LogID
}

// Verdict says whether a backup has passed its test restore ([Trial]). The testing member returns it as the result of
// the log entry that ends the test.
type Verdict struct {
	// Err is the reason why the backup was rejected. It is nil if the backup can be restored.
	Err error
}

// ErrUnreadable means that the state machine rejected a backup in the test ([Trial]) that precedes a restore.
var ErrUnreadable = fmt.Errorf("%w: the state machine can't read the backup", raft.ErrFormat)

// abort applies an entry that cancels a restore, and discards the chunks received so far. Such an entry also triggers
// the test of a backup ([Trial]), so abort calls a.Try if no command was applied since the restore began.
func (a *Applier) abort(e *raft.Entry) (result any, ok bool) {
	t := Trial{a.staging.ID, a, raft.LogID{Term: a.staging.term, Index: a.staging.First}}
	a.discard()
	if a.Try == nil || a.kept >= t.first.Index {
		return nil, true
	}
	// Count this entry as applied already, so that the snapshot taken before the backup is tested includes it.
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
		return &Verdict{err}
	}
	if _, err := t.a.readSessions(backup); err != nil {
		return &Verdict{err}
	}
	if c, ok := t.a.machine.(fsm.BackupChecker); ok {
		return verdictOf(c.CheckBackup(t.a.placed(backup, t.first)))
	}
	return nil
}

// checkBackupVersion refuses a backup that some members may not understand.
func (a *Applier) checkBackupVersion(backup raft.SnapshotMeta) error {
	if v := backup.Configuration.Version; v > a.members.Version {
		return fmt.Errorf("%w: the backup is of version %d, but the group has version %d: upgrade all "+
			"members first; the group keeps its state", raft.ErrVersion, v, a.members.Version)
	}
	return nil
}

// CanReturnTo reports whether the given snapshot has the member's full current state, so that it can undo the test
// restore of a backup.
func (t Trial) CanReturnTo(own raft.SnapshotMeta) bool {
	return own.Last == t.a.applied && own.State == own.Last.Index && !own.Mark
}

// Run tests the backup by restoring it into the state machine. It then undoes the test by restoring the second
// argument, a durable snapshot of the member's real state. It does so even if the test fails, because a failed Restore
// may have replaced a part of the state. Nobody may read the state during Run.
//
// If the real state can't be restored, the member fails and Run returns nil.
func (t Trial) Run(backup, own Snapshot) *Verdict {
	a := t.a
	refusal := a.machine.Restore(a.placed(backup, t.first))
	err := a.machine.Restore(own)
	if a.kept = a.applied.Index; err == nil && a.durable != nil {
		// Applied makes the state machine sync its storage. Without the sync, a power loss could revert it to the
		// backup that was just tested.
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
	return &Verdict{refusal}
}

// errLeftByTrial means that the member stopped while test-restoring a backup, and has lost the snapshot that would
// bring its real state back.
var errLeftByTrial = fmt.Errorf("%w: the state machine holds a backup that this member was trying "+
	"when it ended, and the snapshot of its real state is lost. Move the data of the state machine "+
	"away: the member then gets the state from the others", raft.ErrCorrupt)
