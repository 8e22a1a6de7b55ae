package apply

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file repeats an ApplyBatch, a Restore or the write of a staged backup that has returned raft.ErrDiskFull, until the
// disk has room. All members store the same data, so if that error were fatal, they would all stop at about the same time.

const (
	roomPause = 250 * time.Millisecond
	// maxRestorePauses bounds the backoff of Restore, in units of roomPause. It is also the interval of the attempts to move
	// a backup to a new copy. Each attempt of either kind may fill the disk again.
	maxRestorePauses = 128
)

// lacksRoom reports whether the call that has returned err must be repeated.
func (a *Applier) lacksRoom(err error) bool {
	return err != nil && a.runner != nil && a.NoRoom != nil && errors.Is(err, raft.ErrDiskFull)
}

// awaitRoom pauses once, or until the runner is stopped.
func (a *Applier) awaitRoom(cause error) {
	a.waitsForRoom = true
	a.NoRoom(cause)
	r := a.runner
	select {
	case <-time.After(roomPause):
	case <-r.stop:
		return
	}
	// A leader without room hands over, and its state machine must not learn that only hours later.
	r.mu.Lock()
	term, why := r.queue.Leads, r.queue.Cause
	r.mu.Unlock()
	_ = a.Lead(term, why) // the error is in a.fault
}

func (a *Applier) endWaitForRoom() {
	if a.waitsForRoom {
		a.waitsForRoom = false
		a.NoRoom(nil)
	}
}

// postponeBatch undoes the preparation of a batch that found no room, and pauses. The applier is then between two entries,
// so it can serve a snapshot, which may free space or bring the state to a member with a larger disk.
func (a *Applier) postponeBatch(timeBefore time.Time, cause error) {
	a.sessions.rollBack()
	a.ledger.forgetAfter(a.applied.Index)
	a.time = timeBefore
	a.awaitRoom(cause)
	a.runner.takePin()
}

// repeatRestore takes the error of a first call of Restore, and calls again for as long as there is no room.
func (a *Applier) repeatRestore(err error, again func() error) error {
	for pauses := 4; a.lacksRoom(err); pauses = min(2*pauses, maxRestorePauses) {
		for range pauses {
			a.awaitRoom(err)
			if a.fault != nil || a.halted() {
				return errors.Join(a.fault, err)
			}
		}
		err = again()
	}
	a.endWaitForRoom()
	return err
}

// restoreStored passes a snapshot from the member's store to the state machine.
func (a *Applier) restoreStored(s Snapshot) error {
	restore := func(s Snapshot) error { return a.read(s, loadSnapshot, a.machine.Restore) }
	return a.repeatRestore(restore(s), func() error { return a.Reread(s.Meta().Last, restore) })
}

// restoreStaged passes the staged backup, which must be verified, to the state machine.
func (a *Applier) restoreStaged(meta raft.SnapshotMeta) error {
	restore := func() error { return a.readBackup(a.staging.backup, meta, loadBackup, a.machine.Restore) }
	return a.repeatRestore(restore(), func() error {
		if err := a.rewindStaged(); err != nil {
			return err
		}
		return restore()
	})
}

// rewindStaged lets the staged backup be read from its beginning again. A custom store does not promise that a backup can
// be read twice, so its copy is replaced by a new one.
func (a *Applier) rewindStaged() error {
	s := &a.staging
	if _, rewinds := s.backup.(interruptible); rewinds {
		return s.backup.Verify()
	}
	return a.replaceStaged(Staged.Verify)
}

// replaceStaged writes the backup's complete chunks to a new temporary copy, and passes that copy to finish. If
// both succeed, the new copy replaces the old one.
func (a *Applier) replaceStaged(finish func(Staged) error) error {
	s := &a.staging
	fresh, err := a.Stage()
	if err != nil {
		return err
	}
	if _, err = io.Copy(fresh, io.NewSectionReader(s.backup, 0, int64(s.bytes))); err == nil {
		err = finish(fresh)
	}
	if err != nil {
		_ = fresh.Close()
		return err
	}
	_ = s.backup.Close()
	s.backup = fresh
	return nil
}

// errWaitEnded means that the runner has stopped, or the state machine has failed, during a wait for room.
var errWaitEnded = errors.New("the wait for room has ended")

// beginStaging creates the temporary copy of a backup for the restore with the given ID, unless this member is the sender
// and can use the copy from which it sends.
func (a *Applier) beginStaging(id uint64) error {
	if a.StageSent != nil {
		if sent := a.StageSent(id); sent != nil {
			a.staging.backup = sent
			return nil
		}
	}
	return a.repeatStaging(func() error {
		backup, err := a.Stage()
		if err == nil {
			a.staging.backup = backup
		}
		return err
	})
}

// writeStaged appends a chunk to the temporary copy of a backup. If a store has miscounted the bytes of a failed write,
// [Applier.replace] finds the copy damaged, and the member fails.
//
// A custom store may repeat its first error forever, as a bufio.Writer does. So if only a new copy has room, the applier
// continues in a new copy.
func (a *Applier) writeStaged(chunk []byte) error {
	s := &a.staging
	_, isBuiltIn := s.backup.(interruptible)
	rest, attempts := chunk, 0
	return a.repeatStaging(func() error {
		attempts++
		// Probe before the write, so that a write that fails has failed although there was room.
		hasRoom := !isBuiltIn && attempts%maxRestorePauses == 0 && a.newCopyHasRoom(chunk)
		n, err := s.backup.Write(rest)
		rest = rest[min(max(n, 0), len(rest)):]
		if !hasRoom || !a.lacksRoom(err) {
			return err
		}
		if !s.matchesChunks(int64(s.bytes)) {
			// Don't wrap the error, because that would continue the wait.
			return fmt.Errorf("the disk has room again, but the snapshot store can neither continue nor read its copy "+
				"after the error %q; start the member again", err.Error())
		}
		return a.replaceStaged(func(fresh Staged) error {
			_, err := fresh.Write(chunk)
			return err
		})
	})
}

// newCopyHasRoom reports whether the snapshot store finds room for chunk in a new temporary copy.
func (a *Applier) newCopyHasRoom(chunk []byte) bool {
	probe, err := a.Stage()
	if err == nil {
		_, err = probe.Write(chunk)
		_ = probe.Close()
	}
	return !errors.Is(err, raft.ErrDiskFull)
}

// repeatStaging calls step for as long as the temporary copy of a backup finds no room.
//
// Unlike postponeBatch, it serves no snapshot request meanwhile. The [RestoringError] would show a restore without
// progress, and this member would abort a restore that a majority can finish.
func (a *Applier) repeatStaging(step func() error) error {
	err := step()
	for a.lacksRoom(err) && !a.SharesDisk {
		a.awaitRoom(err)
		if a.fault != nil || a.halted() {
			return errWaitEnded
		}
		err = step()
	}
	a.endWaitForRoom()
	return err
}
