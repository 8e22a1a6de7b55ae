package replica

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file bootstraps a group whose log starts at Options.FirstIndex instead of 1. Each initial voter takes a snapshot
// of its empty state machine, and starts its log after that snapshot, as if it had imported a backup.

// beginAtFirstIndex bootstraps a log that starts at Options.FirstIndex. It first writes a snapshot of the empty state,
// unless a crashed attempt has left one. See [Replica.loadLog] for the return values.
func (r *Replica) beginAtFirstIndex(
	stored logmanager.Stored,
) (logmanager.Stored, *logmanager.Write, error) {
	start := message.EmptyStart(r.opts.First, r.opts.FirstIndex)
	err := r.opts.Owner.CheckFirst()
	switch newest, found := r.snapshots.Newest(); {
	case err != nil:
	case !found:
		err = r.saveEmptyState(start)
	case newest.Last != start.Last || newest.Configuration.Origin != start.Configuration.Origin:
		err = r.lostLog(newest.Last)
	}
	if err != nil {
		return stored, nil, err
	}
	hard := raft.HardState{
		Term: start.Last.Term + 1, Vote: r.opts.ID, Incarnation: r.opts.newIncarnation(),
	}
	entry, _ := raft.MakeEntry(nil, hard.Term, r.opts.FirstIndex, raft.EntryConfiguration,
		raft.EncodeConfiguration(start.Configuration))
	stored.Base = start.Last
	return r.host.mode.beginLog(r, stored, &logmanager.Write{
		Seq: 1, Group: r.opts.Group, HardState: &hard, Reset: start.Last, Entries: []raft.Entry{entry},
	})
}

func (r *Replica) saveEmptyState(meta raft.SnapshotMeta) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("raft: begin the log at Options.FirstIndex: %w", err)
		}
	}()
	a := r.newApplier(meta.Last.Index)
	if kept, err := a.Begin(); err != nil {
		return err
	} else if kept > 0 {
		return errors.New("the state machine is not empty; move its data away")
	}
	cut, err := a.Pin(true)
	if err != nil {
		return err
	}
	defer cut.Saver.Release()
	meta.Mark = cut.Mark
	w, err := r.snapshots.Create(meta)
	if err != nil {
		return err
	}
	defer w.Abort() // does nothing after Commit
	if err = cut.Saver.Save(r.life, w); err == nil {
		_, err = w.Commit()
	}
	return err
}
