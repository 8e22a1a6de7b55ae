package apply

import (
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Staged is temporary storage in which a member reassembles a backup. The backup arrives through the log, with one
// chunk in each [raft.EntryRestore].
type Staged interface {
	io.Writer // appends the next chunk
	// ReadAt reads the backup data written so far.
	io.ReaderAt
	// Verify reads and validates the whole backup. The error wraps [raft.ErrCorrupt] or [raft.ErrWrongCluster] if the
	// data is not a valid backup of this group. Any other error is a local problem, which other members may not have.
	Verify() error
	// Snapshot reads the reassembled backup. Use it only after the Verify method has succeeded.
	Snapshot
	// Close discards the backup.
	io.Closer
}

// RestoringError means that no snapshot can be taken, because a backup is still arriving in chunks through the log. A
// snapshot would not contain the chunks received so far, yet would allow their log entries to be compacted. It wraps
// [raft.ErrBusy].
type RestoringError struct {
	ID    uint64
	First raft.Index // the first entry of the restore
	// Newest is the log index of the most recently stored chunk of the backup.
	Newest raft.Index
}

// Error says that a restore is in progress, and at which log index it began.
func (r *RestoringError) Error() string {
	return fmt.Sprintf("%v: a restore of a backup is in progress since entry %d; try again later",
		raft.ErrBusy, r.First)
}

// Unwrap returns [raft.ErrBusy].
func (r *RestoringError) Unwrap() error { return raft.ErrBusy }

// ErrRestoreEnded rejects a chunk of a backup, because the chunk's restore is no longer in progress, or because an
// earlier chunk is missing.
var ErrRestoreEnded = errors.New("restore aborted or superseded")

// staging tracks a backup that is being reassembled from chunks in log entries.
//
// Invariant: this state depends only on the log, so all members agree on it. No snapshot is taken while chunks are
// arriving, so a restart replays them all.
type staging struct {
	RestoringError
	term raft.Term // the term of the restore's first entry
	// next is the number of the backup chunk that is expected next.
	next  uint32
	bytes uint64
	sum   hash.Hash32 // the checksum of the chunks so far
	// backup stores the chunks received so far. It is nil if no restore is in progress.
	backup Staged
	// preload is nil unless the backup is being loaded in the background, or has been. Unlike the other fields, it
	// differs between members.
	preload *preload
	// done is the ID of the last completed restore, so that a retry of its final chunk succeeds. It must never affect
	// the replicated state, because snapshots don't store it.
	done uint64
}

// stage stores the backup chunk in e, and restores the backup after its last chunk. result is nil, an error that is the
// same on every member, or that of [staging.preloadResult]. ok is false after a fatal error, or if the member
// has stopped while it waited for room.
//
// Duplicate chunks are ignored, so that the sender can retry. A chunk after a gap is rejected, so that the sender
// resends the missing ones.
func (a *Applier) stage(e *raft.Entry) (result any, ok bool) {
	c, err := message.DecodeRestoreChunk(e.Data)
	s := &a.staging
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return err, true
	// Any other decoding error is fatal. Members with a newer release may apply this entry, so skipping it could cause
	// divergence.
	case err != nil:
	case c.Last && c.ID == s.done:
		return nil, true
	case c.Number == 0 && !c.Abandon && e.Index == a.kept:
		// The state machine can be at this index only if the member crashed while test-restoring a backup ([Trial]). It
		// then still contains the backup instead of the group's state.
		err = errLeftByTrial
	case c.Number == 0 && !c.Abandon && (s.backup == nil || c.ID != s.ID):
		a.discard()
		if a.Stage == nil {
			err = errors.New("no store for backups")
		} else if err = a.beginStaging(c.ID); err == nil {
			s.RestoringError, s.sum = RestoringError{ID: c.ID, First: e.Index}, raft.NewChecksum()
			s.term = e.Term
		}
	case s.backup == nil || c.ID != s.ID || c.Number > s.next:
		return ErrRestoreEnded, true
	case c.Abandon:
		return a.abort(e)
	case c.Number < s.next:
		return s.preloadResult(&c), true
	}
	if len(c.Data) > 0 {
		s.dropPreload()
	}
	if err == nil && s.preload == nil {
		err = a.writeStaged(c.Data)
	}
	if err == errWaitEnded {
		return nil, false
	}
	if err != nil {
		a.fault = fmt.Errorf("apply: stage entry %d of a backup: %w", e.Index, err)
		return nil, false
	}
	s.Newest = e.Index
	s.next++
	s.bytes += uint64(len(c.Data))
	s.sum.Write(c.Data)
	if asksToPreload(&c) {
		a.startPreload(e)
	}
	if !c.Last {
		return s.preloadResult(&c), true
	}
	return a.replace(e, &c)
}

// replace verifies the backup whose last chunk has just arrived, and restores the state machine from it.
func (a *Applier) replace(e *raft.Entry, last *message.RestoreChunk) (result any, ok bool) {
	s := &a.staging
	defer a.discard()
	if s.bytes != last.Bytes || s.sum.Sum32() != last.Sum {
		return fmt.Errorf("apply: %w: the backup has %d bytes and checksum %08x, expected %d and "+
			"%08x", raft.ErrCorrupt, s.bytes, s.sum.Sum32(), last.Bytes, last.Sum), true
	}
	var err error
	loader := s.awaitPreload()
	if loader == nil {
		err = s.backup.Verify()
	}
	var known *sessions
	if err == nil {
		known, err = a.readSessions(s.backup)
	}
	if err != nil {
		// Reject the backup only if it is invalid, because then every member rejects it. Any other error is fatal: the
		// other members may restore the backup, and this member would diverge.
		foreign := errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrWrongCluster)
		if foreign && s.intact() {
			return fmt.Errorf("apply: backup rejected: %w", err), true
		}
		a.fault = fmt.Errorf("apply: read the staged backup: %w", err)
		return nil, false
	}
	meta := a.placed(s.backup, e.ID())
	a.time, a.restored = meta.Time, meta.Restored
	a.noteTime()
	if e.Index > a.kept {
		if loader != nil {
			loader.Install(meta)
		} else {
			err = a.restoreStaged(meta)
		}
		// An error here is fatal. The backup was tested before it was sent, so the other members will restore it, and
		// this member would diverge if it continued with its old state.
		if err != nil {
			a.fault = fmt.Errorf("apply: state machine failed to restore the backup of entry %d: %w; the "+
				"group has accepted the backup: check the disk, and start this member with a program that "+
				"can read it", e.Index, err)
			return nil, false
		}
		a.kept = e.Index
	}
	a.configure(a.members)
	// Replace the client session table with the one in the backup. Commands that were applied after the backup was
	// taken are now undone, so their retries must not be treated as duplicates.
	a.sessions = known
	s.done = s.ID
	a.ledger.note(e.Index)
	return nil, true
}

// intact reports whether the backup's temporary copy still matches the chunks from the log. This distinguishes local
// disk damage from a backup that is corrupt on every member.
func (s *staging) intact() bool {
	// Ask for one byte more, because a write that was repeated for lack of room may have left the copy too long.
	return s.matchesChunks(int64(s.bytes) + 1)
}

// matchesChunks reads at most limit bytes of the backup's temporary copy, and reports whether they are the chunks so far.
func (s *staging) matchesChunks(limit int64) bool {
	sum := raft.NewChecksum()
	n, err := io.Copy(sum, io.NewSectionReader(s.backup, 0, limit))
	return err == nil && uint64(n) == s.bytes && sum.Sum32() == s.sum.Sum32()
}

// discard deletes the temporary copy of the backup being restored, if any, and cancels its preload. Files that can't be
// removed now are removed at the next start.
func (a *Applier) discard() {
	old := a.staging
	a.staging = staging{done: old.done}
	switch {
	case old.preload != nil:
		// Don't wait for the load, which ends only at its next read.
		old.backup.(interruptible).Interrupt()
		a.Go(func() {
			old.dropPreload()
			_ = old.backup.Close()
		})
	case old.backup != nil:
		_ = old.backup.Close()
	}
}

// restored wraps a backup and overrides its metadata. To the state machine, the backup then looks like a snapshot taken
// at the log entry that restores it.
type restored struct {
	fsm.SnapshotReader
	meta raft.SnapshotMeta
}

// Meta implements SnapshotReader.
func (r restored) Meta() raft.SnapshotMeta {
	meta := r.meta
	meta.Configuration = meta.Configuration.Clone()
	return meta
}

// placed returns the metadata with which a backup looks like a snapshot of this group that ends at the given entry.
func (a *Applier) placed(backup Snapshot, at raft.LogID) raft.SnapshotMeta {
	meta, now := backup.Meta(), a.time
	if meta.Time.After(a.time) {
		// Advance to the backup's timestamp, so that time does not go backwards for the restored state machine.
		now = meta.Time
	}
	meta.Last, meta.Configuration, meta.Time = at, a.members.Clone(), now
	meta.Restored = a.restored
	if a.typed != nil && a.typed.NotesRestore(a.members) {
		meta.Restored = at.Index
	}
	return meta
}

// readBackup is like [Applier.read], but the method sees the given metadata instead of the backup's own.
func (a *Applier) readBackup(backup Snapshot, meta raft.SnapshotMeta, load Load, method func(fsm.SnapshotReader) error) error {
	return a.read(backup, load, func(r fsm.SnapshotReader) error { return method(restored{r, meta}) })
}
