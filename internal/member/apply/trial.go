package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trial is a trial restore: it finds out whether the state machine can read a backup, before any other member gets it.
//
// It uses two entries without a command between them: the first chunk of an empty restore, and the chunk that aborts
// that restore. On every other member, and after a restart, these entries change nothing. The member that has the
// backup restores the backup at the first entry, and its own state at the second. So the indexes that the state machine
// sees keep increasing, and a [fsm.Durable] state machine that is at the first entry's index is known to hold no valid
// state.
//
// A Trial is valid during a call of [Applier].Try.
type Trial struct {
	ID    uint64 // the ID of the empty restore
	a     *Applier
	first raft.LogID
}

// Verdict is the outcome of a [Trial]. It is the result of the trial's second entry, on the member that has performed
// the trial.
type Verdict struct {
	Err error // why the backup must not be restored, or nil if it may be
}

// ErrUnreadable means that the state machine has refused a backup in a [Trial].
var ErrUnreadable = fmt.Errorf("%w: the state machine can't read the backup", raft.ErrFormat)

// abort applies the chunk that aborts the staged restore, and calls Try if a trial restore is possible at this entry.
func (a *Applier) abort(e *raft.Entry) (result any, ok bool) {
	t := Trial{a.staging.ID, a, raft.LogID{Term: a.staging.term, Index: a.staging.First}}
	a.discard()
	if a.Try == nil || a.kept >= t.first.Index {
		return nil, true
	}
	a.applied, a.trying = e.ID(), true // the snapshot that precedes the trial covers this entry
	if a.Progress != nil {
		a.Progress(e.Index)
	}
	if v := a.Try(t); v != nil {
		result = v
	}
	a.trying = false
	return result, a.fault == nil
}

// Check returns the verdict if it can be reached without restoring the backup. If it returns nil, [Trial.Run] must
// decide.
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

// CanReturnTo reports whether the snapshot own was taken for this trial, so that restoring it undoes the trial.
func (t Trial) CanReturnTo(own raft.SnapshotMeta) bool {
	return own.Last == t.a.applied && own.State == own.Last.Index && !own.Mark
}

// Run restores the backup, and then own, a durable snapshot of the member's real state. It restores own even if the
// backup fails, because a failed Restore may have replaced a part of the state. Nobody may read the state in the
// meantime. Run returns nil if own could not be restored, which fails the member.
func (t Trial) Run(backup, own Snapshot) *Verdict {
	a := t.a
	refusal := a.machine.Restore(a.placed(backup, t.first))
	err := a.machine.Restore(own)
	if a.kept = a.applied.Index; err == nil && a.durable != nil {
		_, err = a.durable.Applied() // sync, so that a power loss can't bring the backup back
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

// errLeftByTrial is the error of a member that stopped during a trial restore, and has since lost the snapshot that it
// took before the trial.
var errLeftByTrial = fmt.Errorf("%w: the state machine holds a backup that this member was trying "+
	"when it ended, and the snapshot of its real state is lost. Move the data of the state machine "+
	"away: the member then gets the state from the others", raft.ErrCorrupt)
