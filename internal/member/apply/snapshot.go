package apply

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Cut is a point-in-time view of the state machine between two entries, from which a snapshot is written while later
// entries are applied. [Applier.Pin] creates it.
type Cut struct {
	Last          raft.LogID         // the last entry that was applied
	Configuration raft.Configuration // the configuration in effect at Last
	Time          time.Time          // the timestamp of Last
	Bytes         int64              // see [Applier.AppliedBytes]
	Sessions      []byte             // the encoded session table, or empty if there are no sessions
	State         raft.Index         // the last entry that the state machine was given
	Saver         fsm.Saver          // the receiver of the Cut must release the Saver
	Mark          bool               // metadata only: Saver writes nothing, because the state machine is durable
	Restored      raft.Index         // see [raft.SnapshotMeta]
}

// Meta returns the metadata of the snapshot that is written from the cut.
func (c *Cut) Meta() raft.SnapshotMeta {
	return raft.SnapshotMeta{Last: c.Last, Configuration: c.Configuration, Time: c.Time,
		State: c.State, Mark: c.Mark, Restored: c.Restored}
}

// Snapshot is a snapshot or a backup, including the session table, which the state machine does not see.
type Snapshot interface {
	fsm.SnapshotReader
	Sessions() ([]byte, error) // returns the encoded session table, as in [Cut]
}

// Restoration is a snapshot from which the state machine is restored.
type Restoration struct {
	Reader Snapshot
	// Done is called once, from the applying goroutine, when the reader is no longer needed: after the
	// state machine's Restore, or instead of it.
	Done func()
}

// Pin asks the state machine for a point-in-time view of its current state. If the state machine's Snapshot method
// returns an error, so does Pin, and the member continues; a panic fails the member. While a backup is being staged,
// the error is a [*RestoringError].
//
// A [fsm.Durable] state machine stores its own state. Unless withState is true, Pin only makes that state durable, and
// returns a metadata-only cut, which records the index and contains no state.
func (a *Applier) Pin(withState bool) (cut Cut, err error) {
	switch {
	case a.fault != nil:
		return Cut{}, fmt.Errorf("%w: %w", raft.ErrFailed, a.fault)
	case a.applied.Index < a.kept:
		return Cut{}, ErrCatchingUp
	case a.applied.Index == 0:
		return Cut{}, errors.New("no snapshot: nothing is applied yet")
	case a.witness:
		return a.mark(), nil
	case a.staging.backup != nil:
		restoring := a.staging.RestoringError
		return Cut{}, &restoring
	}
	finished := false
	a.at = a.applied.Index
	defer func() {
		if a.checkReturned(finished, recover()); a.fault != nil {
			err = fmt.Errorf("%w: %w", raft.ErrFailed, a.fault)
		}
	}()
	err = a.makeDurable()
	state := a.kept
	// Before a trial restore, record the state at the current index. If the member crashes during the trial, the state
	// machine is left at a lower index, so the next start restores this snapshot.
	if a.trying {
		withState, state = true, a.applied.Index
	}
	mark := a.durable != nil && !withState && a.kept > 0 // if kept is 0, the state machine has stored nothing
	var saver fsm.Saver = fsm.Bytes(nil)
	if err == nil && !mark {
		saver, err = a.pause("Snapshot", a.machine.Snapshot)
		if err != nil {
			err = fmt.Errorf("apply: Snapshot of the state machine failed at index %d: %w", a.at, err)
		} else if saver == nil {
			err = errors.New("apply: the state machine returned neither a Saver nor an error")
		}
	}
	finished = true
	if err != nil {
		return Cut{}, err
	}
	return Cut{a.applied, a.members.Clone(), a.time, a.bytes, a.sessions.encode(), state, saver,
		mark, a.restored}, nil
}

// pause calls the state machine's Snapshot or Digest method, and reports the pause. Nothing is applied meanwhile.
func (a *Applier) pause(method string, pin func() (fsm.Saver, error)) (fsm.Saver, error) {
	if a.Pausing != nil {
		defer a.Pausing(method)()
	}
	return pin()
}

// Restore replaces the state with that of a snapshot, which must be newer than the applied index. Any error fails the
// member.
func (a *Applier) Restore(r Snapshot) (err error) {
	meta := r.Meta()
	if a.fault == nil && meta.Last.Index <= a.applied.Index {
		a.fault = fmt.Errorf("apply: snapshot %v is not newer than the state, which is at entry %d",
			meta.Last, a.applied.Index)
	}
	if a.fault == nil {
		a.fault = message.CheckProgram(a.Version, &meta.Configuration)
	}
	if a.fault != nil {
		return a.fault
	}
	finished := false
	a.at = meta.Last.Index
	defer func() { a.checkReturned(finished, recover()); err = a.fault }()
	known, err := a.readSessions(r)
	if err == nil && a.NeedsState(meta) {
		err = a.machine.Restore(r)
		a.kept = meta.Last.Index
	}
	if err != nil {
		a.fault = fmt.Errorf("apply: state machine failed to restore snapshot %v: %w", meta.Last, err)
		finished = true
		return a.fault
	}
	a.discard()
	a.sessions = known
	a.history.jump(a.applied.Index+1, meta.Last)
	a.ledger.restart(meta.Last.Index)
	a.applied, a.time, a.restored = meta.Last, meta.Time, meta.Restored
	a.configure(meta.Configuration.Clone())
	a.offerDigest(false)
	finished = true
	if a.Progress != nil {
		a.Progress(meta.Last.Index)
	}
	return nil
}

func (a *Applier) readSessions(r Snapshot) (*sessions, error) {
	b, err := r.Sessions()
	if err != nil {
		return nil, err
	}
	return decodeSessions(b, a.sessions.limits)
}
