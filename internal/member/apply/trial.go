package apply

import (
	"fmt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Trial finds out whether the state machine can read a backup, before any other member gets it.
//
// It takes place at two entries without a command in between: the first chunk of an empty restore,
// and the chunk that aborts it. On every other member, and after a restart, these change nothing.
// The member that has the backup restores it at the first, and its own state at the second. So the
// indexes that the state machine sees keep rising, and a [fsm.Durable] one that has the index of
// the first is known to hold no valid state.
//
// A Trial is valid during a call of [Applier].Try.
type Trial struct {
	ID    uint64 // of the empty restore
	a     *Applier
	first raft.LogID
}

// Verdict is the result of the second entry of a [Trial], on the member that has carried it out.
type Verdict struct {
	Err error // why the backup must not be restored; nil: it may
}

// ErrUnreadable means that the state machine has refused a backup in a [Trial].
var ErrUnreadable = fmt.Errorf("%w: the state machine can't read the backup", raft.ErrFormat)

// abort applies the chunk that aborts the staged restore, and offers a trial where one is possible.
func (a *Applier) abort(e *raft.Entry) (result any, ok bool) {
	t := Trial{a.staging.ID, a, raft.LogID{Term: a.staging.term, Index: a.staging.First}}
	a.discard()
	if a.Try == nil || a.kept >= t.first.Index {
		return nil, true
	}
	a.applied, a.trying = e.ID(), true // the snapshot of the trial covers this entry
	if a.Progress != nil {
		a.Progress(e.Index)
	}
	if v := a.Try(t); v != nil {
		result = v
	}
	a.trying = false
	return result, a.fault == nil
}

// Check returns the verdict if that takes no [Trial.Run]; otherwise nil.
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

// CanReturnTo reports whether a snapshot was taken during the trial, so that it can undo the trial.
func (t Trial) CanReturnTo(own raft.SnapshotMeta) bool {
	return own.Last == t.a.applied && own.State == own.Last.Index && !own.Mark
}

// Run restores the backup, and then a durable snapshot that the trial can return to. It does the
// latter in any case, because a Restore that fails may have replaced a part of the state. Nobody
// may read the state in the meantime. Nil means that the state did not come back, which fails the
// member.
func (t Trial) Run(backup, own Snapshot) *Verdict {
	a := t.a
	refusal := a.machine.Restore(a.placed(backup, t.first))
	err := a.machine.Restore(own)
	if a.kept = a.applied.Index; err == nil && a.durable != nil {
		_, err = a.durable.Applied() // no power loss may bring the backup back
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

// errLeftByTrial is the error of a member that ended in a trial, and has lost its snapshot since.
var errLeftByTrial = fmt.Errorf("%w: the state machine holds a backup that this member was trying "+
	"when it ended, and the snapshot of its real state is lost. Move the data of the state machine "+
	"away: the member then gets the state from the others", raft.ErrCorrupt)
