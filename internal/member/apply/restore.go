package apply

import (
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Staged is a backup that arrives in chunks, one for each [raft.EntryRestore].
type Staged interface {
	io.Writer   // appends the next chunk
	io.ReaderAt // reads the chunks that were appended
	// Verify reads the whole backup. The error wraps [raft.ErrCorrupt] or [raft.ErrWrongCluster] if the data is not a
	// backup of this group. Any other error concerns only this member.
	Verify() error
	Snapshot  // usable after Verify
	io.Closer // discards the backup
}

// RestoringError means that no snapshot can be taken, because a backup is being staged. A snapshot would not contain
// the staged chunks, and the log entries that contain them might then be compacted. It wraps [raft.ErrBusy].
type RestoringError struct {
	ID     uint64     // identifies the restore
	First  raft.Index // the first entry of the restore
	Newest raft.Index // the last entry of the restore that was applied
}

// Error returns a text with the index of the first entry.
func (r *RestoringError) Error() string {
	return fmt.Sprintf("%v: a restore of a backup is in progress since entry %d; try again later",
		raft.ErrBusy, r.First)
}

// Unwrap returns [raft.ErrBusy].
func (r *RestoringError) Unwrap() error { return raft.ErrBusy }

// ErrRestoreEnded is the result of a chunk that does not belong to the backup being staged.
var ErrRestoreEnded = errors.New("restore aborted or superseded")

// staging is the state of the backup that is being staged.
//
// Invariant: it depends only on the log, so it is the same on every member. It is also the same after a restart,
// because no snapshot is taken between the first and the last entry of a restore, so all of them are applied again.
type staging struct {
	RestoringError
	term   raft.Term // the term of the restore's first entry
	next   uint32    // the number of the next chunk
	bytes  uint64
	sum    hash.Hash32 // the checksum of the chunks so far
	backup Staged      // nil if nothing is staged
	// done is the ID of the last restore that was completed here. A member that has started from a later snapshot does
	// not know this ID, so the field must affect only the result of an entry, never the state.
	done uint64
}

// stage stages a chunk of a backup. It returns the entry's result: nil, or an error that is the same on every member.
// ok is false if this member has failed.
//
// A sender repeats a chunk if it did not learn the outcome, so a chunk that is already staged is ignored. A chunk that
// comes too early is rejected, and its sender repeats the missing chunk and all later ones.
func (a *Applier) stage(e *raft.Entry) (result any, ok bool) {
	c, err := message.DecodeRestoreChunk(e.Data)
	s := &a.staging
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return err, true
	case err != nil: // other members may understand the chunk, so this member must not skip it
	case c.Last && c.ID == s.done:
		return nil, true
	case c.Number == 0 && !c.Abandon && e.Index == a.kept:
		err = errLeftByTrial // only a trial restore can have left the state machine at this index
	case c.Number == 0 && !c.Abandon && (s.backup == nil || c.ID != s.ID):
		a.discard()
		if a.Stage == nil {
			err = errors.New("no store for backups")
		} else if s.backup, err = a.Stage(); err == nil {
			s.RestoringError, s.sum = RestoringError{ID: c.ID, First: e.Index}, raft.NewChecksum()
			s.term = e.Term
		}
	case s.backup == nil || c.ID != s.ID || c.Number > s.next:
		return ErrRestoreEnded, true
	case c.Abandon:
		return a.abort(e)
	case c.Number < s.next:
		return nil, true
	}
	if err == nil {
		_, err = s.backup.Write(c.Data)
	}
	if err != nil {
		a.fault = fmt.Errorf("apply: stage entry %d of a backup: %w", e.Index, err)
		return nil, false
	}
	s.Newest = e.Index
	s.next++
	s.bytes += uint64(len(c.Data))
	s.sum.Write(c.Data) // a hash never fails
	if !c.Last {
		return nil, true
	}
	return a.replace(e, &c)
}

// replace replaces the state with the staged backup, which is complete.
func (a *Applier) replace(e *raft.Entry, last *message.RestoreChunk) (result any, ok bool) {
	s := &a.staging
	defer a.discard()
	if s.bytes != last.Bytes || s.sum.Sum32() != last.Sum {
		return fmt.Errorf("apply: %w: the backup has %d bytes and checksum %08x, expected %d and "+
			"%08x", raft.ErrCorrupt, s.bytes, s.sum.Sum32(), last.Bytes, last.Sum), true
	}
	err := s.backup.Verify()
	var known *sessions
	if err == nil {
		known, err = a.readSessions(s.backup)
	}
	if err != nil {
		// Reject the backup only if all members will. If others may be able to read it, for instance because they know
		// a newer format, this member must fail instead.
		foreign := errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrWrongCluster)
		if foreign && s.intact() {
			return fmt.Errorf("apply: backup rejected: %w", err), true
		}
		a.fault = fmt.Errorf("apply: read the staged backup: %w", err)
		return nil, false
	}
	backup := a.placed(s.backup, e.ID())
	a.time, a.restored = backup.meta.Time, backup.meta.Restored
	if e.Index > a.kept {
		// The sender's trial restore has succeeded, so other members will succeed too. If this member can't, it must
		// fail.
		if err := a.machine.Restore(backup); err != nil {
			a.fault = fmt.Errorf("apply: state machine failed to restore the backup of entry %d: %w; the "+
				"group has accepted the backup: check the disk, and start this member with a program that "+
				"can read it", e.Index, err)
			return nil, false
		}
		a.kept = e.Index
	}
	a.configure(a.members)
	a.sessions = known // the commands since the backup are undone, and may be applied again
	s.done = s.ID
	a.ledger.note(e.Index)
	return nil, true
}

// intact reports whether the staged backup reads back as it was written. If so, any defect in it is the same on every
// member.
func (s *staging) intact() bool {
	sum := raft.NewChecksum()
	n, err := io.Copy(sum, io.NewSectionReader(s.backup, 0, int64(s.bytes)))
	return err == nil && uint64(n) == s.bytes && sum.Sum32() == s.sum.Sum32()
}

// discard discards the staged backup. Files that can't be removed now are removed at the next start.
func (a *Applier) discard() {
	if s := &a.staging; s.backup != nil {
		_ = s.backup.Close()
		*s = staging{done: s.done}
	}
}

// restored is a backup as the state machine sees it: a snapshot taken at the entry that completes
// the restore.
type restored struct {
	fsm.SnapshotReader
	meta raft.SnapshotMeta
}

// placed presents a backup as a snapshot of this group that ends at the entry at.
func (a *Applier) placed(backup Snapshot, at raft.LogID) restored {
	meta, now := backup.Meta(), a.time
	if meta.Time.After(a.time) {
		now = meta.Time // the restored state machine has already seen the backup's later timestamp
	}
	meta.Last, meta.Configuration, meta.Time = at, a.members.Clone(), now
	meta.Restored = a.restored
	if noter := bridge.Find[bridge.RestoreNoter](a.machine); noter != nil && noter.NotesRestore(a.members) {
		meta.Restored = at.Index
	}
	return restored{backup, meta}
}

// Meta implements SnapshotReader.
func (r restored) Meta() raft.SnapshotMeta { return r.meta }
