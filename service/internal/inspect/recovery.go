package inspect

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file has point-in-time recovery: it checks that a member's log continues an older state, and writes the result of a
// replay as a new backup.

// checkContinues returns an error unless the member's log leads from a backup to the given entry.
func (r *request) checkContinues(d *datadir.Stopped, base raft.SnapshotMeta, last raft.Index) error {
	own, its := &d.Configuration, &base.Configuration
	part, isContinued := d.PartAfter(&base)
	switch at := base.Last.Index; {
	case its.Origin != own.Origin || (its.Life != own.Life && its.Life != 0 && own.Life != 0):
		return fmt.Errorf("%w: the group was bootstrapped again or imported since the backup, or this member is of an "+
			"earlier group of that name", raft.ErrWrongCluster)
	case at > last:
		return fmt.Errorf("it already has entry %d, of %s: use an older backup", at, formatTime(base.Time))
	case !isContinued && at < d.Base.Index:
		return fmt.Errorf("%w: the backup ends with entry %d, of %s, and the member's log does not reach back that far. %s",
			raft.ErrCompacted, at, formatTime(base.Time), r.available(d))
	case !isContinued || part.Last < last:
		return fmt.Errorf("%w: the backup ends with entry %d, of %s, and the member's log has a hole before entry %d. %s",
			raft.ErrCompacted, at, formatTime(base.Time), last+1, r.available(d))
	// The log begins after the gap that the backup announces.
	case at < part.Base.Index:
		return nil
	}
	inLog := part.Base
	// If the term before the part is unknown, any term that the group has had will do.
	if inLog.Term == 0 {
		inLog.Term = min(base.Last.Term, d.Last.Term)
	}
	if base.Last.Index > inLog.Index {
		e, err := entryAt(d, base.Last.Index)
		if err != nil {
			return err
		}
		inLog = e.ID()
	}
	if inLog != base.Last {
		return fmt.Errorf("it ends with entry %v, but this member has %v there: the backup is itself an earlier state that "+
			"inspect has written, or the member has missed an election or a forced recovery", base.Last, inLog)
	}
	return nil
}

// detachedTerms is added to the term of a backup that leaves out the end of the log. No log has an entry with the
// resulting ID, so no tool continues the backup with entries that don't belong to its state.
const detachedTerms = 1 << 20

// writeBackup writes the replayed state to the file that --backup names.
func (p *replay) writeBackup(d *datadir.Stopped) error {
	if bridge.MachineOf(p.machine).AwaitsBackup() {
		return errors.New("the group was waiting for its restore then, and had no data")
	}
	cut, err := p.applier.Pin(true)
	if restoring, ok := errors.AsType[*apply.RestoringError](err); ok {
		return fmt.Errorf("a backup was being restored then; for the state before that, use --before %d", restoring.First)
	}
	if err != nil {
		return p.explain(err)
	}
	defer cut.Saver.Release()
	meta := cut.Meta()
	// Let the backup end where the log does. A group that restores or imports it then hands out none of the indexes of the
	// undone entries again, which programs use as IDs.
	if meta.Last.Index < d.Last.Index {
		p.noteUndone(d, &meta)
		// The term also tells different states of one log apart, so that members which import them refuse each other.
		undone := raft.Term(d.Last.Index - meta.Last.Index)
		meta.Last = raft.LogID{Term: d.Last.Term + detachedTerms + undone, Index: d.Last.Index}
	}

	// A backup begins with its checksums, so the state is first saved as a snapshot in a temporary directory.
	scratch, remove, err := p.dirBesideBackup()
	if err != nil {
		return err
	}
	defer remove()
	store, err := snapshot.Open(vfs.OS(), filepath.Join(scratch, "snapshots"),
		snapshot.Options{Cluster: d.Member.Cluster, Group: p.nameInBackup(d), Peer: "inspect"})
	if err != nil {
		return err
	}
	defer store.Close()
	if err := p.save(store, &cut, meta); err != nil {
		return fmt.Errorf("save the state: %w", err)
	}
	if p.backup == "-" {
		p.hasOutput = true
		return store.Export(io.MultiWriter(p.out, p.beginBytes("writing the backup", 0)), meta.Last)
	}
	if err := p.export(store, meta.Last, filepath.Join(scratch, "backup")); err != nil {
		return fmt.Errorf("--backup %s: %w", p.backup, err)
	}
	if p.all != nil {
		return nil
	}
	_, err = fmt.Fprintf(p.out, "done. %s has the state after entry %d, of %s\n", escapeText(p.backup), cut.Last.Index,
		formatTime(cut.Time))
	return err
}

// dirBesideBackup creates a temporary directory from which a file can be renamed to that of --backup.
func (r *request) dirBesideBackup() (dir string, remove func(), err error) {
	parent := filepath.Dir(r.backup)
	if r.backup == "-" {
		parent = os.TempDir()
	}
	if dir, remove, err = r.tempDir(parent); err != nil {
		return "", nil, fmt.Errorf("--backup %s: %w", r.backup, err)
	}
	return dir, remove, nil
}

// noteUndone says how much of the log a backup leaves out. The archive reaches back for weeks, so an operator who has picked
// the wrong entry may undo far more than intended.
func (r *request) noteUndone(d *datadir.Stopped, backup *raft.SnapshotMeta) {
	end, err := entryAt(d, d.Last.Index)
	if err == nil && !end.Time.IsZero() && !backup.Time.IsZero() {
		r.detail("restoring this backup undoes the writes of at least %v, from entry %d on",
			max(end.Time.Sub(backup.Time), 0).Truncate(time.Second), backup.Last.Index+1)
	}
}

// nameInBackup returns the group's name in a backup. Like "raftctl backup", it uses the name of a cluster's group instead
// of its ID, which changes if the group is replaced.
func (r *request) nameInBackup(d *datadir.Stopped) raft.GroupID {
	if hasName(d.Member.Group, r.group) {
		return raft.GroupID(r.group)
	}
	return d.Member.Group
}

func (p *replay) save(store *snapshot.Files, cut *apply.Cut, meta raft.SnapshotMeta) error {
	w, err := store.Create(meta)
	if err != nil {
		return err
	}
	defer w.Abort() // does nothing after Commit
	if sessions := cut.Sessions(); len(sessions) > 0 {
		if err := w.AddSessions(sessions); err != nil {
			return err
		}
	}
	// A state machine that is interrupted may return nil although it has written only a part.
	if err := errors.Join(cut.Saver.Save(p.ctx, countedWriter{w, p.beginBytes("saving the state", 0)}), p.ctx.Err()); err != nil {
		return err
	}
	_, err = w.Commit()
	return err
}

// export writes a snapshot to a temporary file, which gets the name of --backup once it is complete and durable.
func (p *replay) export(store *snapshot.Files, last raft.LogID, temporary string) error {
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	counted := io.MultiWriter(contextWriter{p.ctx, f}, p.beginBytes("writing the backup", 0))
	if err := errors.Join(store.Export(counted, last), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, p.backup); err != nil {
		return err
	}
	return vfs.OS().SyncDir(filepath.Dir(p.backup))
}
