package datadir

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file lets a forced recovery use the log of a witness, a voter that stores entries but has no state machine.
//
// A group can't be recovered from a witness alone. But the witness may have newer entries than the surviving member or
// the backup from which the group is recovered. The recovery then appends those entries first, with the same result as
// if the witness had replicated them.

// ErrNotContinued means that a witness's entries can't be appended to the log or backup that is being recovered.
var ErrNotContinued = errors.New("the log of the witness can't be used")

// copyBytes is the size of the batches in which a witness's entries are copied.
const copyBytes = 4 << 20

// witnessLog is the open log of a stopped witness.
type witnessLog struct {
	dir   Dir
	store logmanager.Store
	tail  *logmanager.LogManager
}

// openWitnessLog opens the log in a witness's data directory for reading.
func openWitnessLog(d Dir) (_ *witnessLog, err error) {
	w := &witnessLog{}
	if w.dir, w.store, err = d.openForRecovery(true); err != nil {
		return nil, err
	}
	if w.tail, err = w.dir.tail(w.store); err != nil {
		return nil, errors.Join(err, w.store.Close())
	}
	return w, nil
}

// lastShared returns the last index up to which the witness's log matches another log (§5.3). It fails if the logs
// belong to different groups, have no entry in common, or the witness's log is less up to date. Forced recoveries at the
// end of the other log don't count: they have found no leader, so the witness's entries may replace them.
func (w *witnessLog) lastShared(other *logmanager.LogManager) (raft.Index, error) {
	own, their := w.tail.Configuration(), other.Configuration()
	led := raftlog.LastLed(other)
	differ := func(a, b uint64) bool { return a != 0 && b != 0 && a != b }
	switch {
	case differ(own.Life, their.Life) || differ(uint64(own.Origin), uint64(their.Origin)):
		return 0, fmt.Errorf("%w: it belongs to another group of the same name", ErrNotContinued)
	case own.Recovery.Less(other.ConfigurationAt(led.Index).Recovery):
		return 0, fmt.Errorf("%w: the witness was given up in an earlier recovery", ErrNotContinued)
	case w.tail.Last().Less(led):
		return 0, fmt.Errorf("%w: it has nothing after entry %v", ErrNotContinued, led)
	}
	base := max(w.tail.Compacted(), other.Compacted())
	for i := min(w.tail.Last().Index, other.Last().Index); i >= base && i > 0; i-- {
		a, _ := w.tail.TermAt(i)
		if b, _ := other.TermAt(i); a == b {
			return i, nil
		}
	}
	// The witness's snapshot may be too new to tell that its log begins with a gap. The other log's marker tells.
	if marker := other.ConfigurationAt(led.Index); marker.SkipTo == w.beforeFirst() && marker.SkipTo.Index != 0 {
		return marker.Index, nil
	}
	return 0, fmt.Errorf("%w: it begins with entry %d, and does not connect to entry %v", ErrNotContinued,
		w.tail.First(), led)
}

// beforeFirst returns the entry before the witness's first stored entry.
func (w *witnessLog) beforeFirst() raft.LogID {
	i := w.tail.First() - 1
	term, _ := w.tail.TermAt(i)
	return raft.LogID{Term: term, Index: i}
}

// appendTo replaces a member's entries after the given index with the witness's entries. It persists them in batches
// through the callback. The log is valid after every batch, so an interrupted recovery can be repeated.
func (w *witnessLog) appendTo(tail *logmanager.LogManager, shared raft.Index, store func(logmanager.Write) error) error {
	if term := w.tail.HardState().Term; tail.HardState().Term < term {
		tail.SetHardState(raft.HardState{Term: term})
	}
	if shared < tail.Last().Index {
		tail.Truncate(shared + 1)
	}
	for last := w.tail.Last().Index; ; {
		var write logmanager.Write
		if tail.TakeWrite(&write) {
			write.Group = w.dir.Member.Group
			if err := store(write); err != nil {
				return err
			}
			tail.Written(write.Seq)
			tail.Release(last)
		}
		if tail.Last().Index == last {
			return nil
		}
		entries, err := w.store.Read(w.dir.Member.Group, tail.Last().Index+1, last, copyBytes, nil)
		if err == nil {
			err = tail.Append(entries...)
		}
		if err != nil {
			return fmt.Errorf("read the log in %s: %w", w.dir.Path, err)
		}
	}
}

// extend returns the log of the member in directory d, with the witness's newer entries appended. It calls write to
// persist each batch of changes; a dry run passes a function that does nothing.
func (w *witnessLog) extend(d Dir, store logmanager.Store, write func(logmanager.Write) error) (*logmanager.LogManager, error) {
	if m := w.dir.Member; m.Cluster != d.Member.Cluster || m.Group != d.Member.Group {
		return nil, fmt.Errorf("%w: %s belongs to group %s", raft.ErrWrongCluster, w.dir.Path, m.Group)
	}
	tail, err := d.tail(store)
	if err != nil {
		return nil, err
	}
	shared, err := w.lastShared(tail)
	if err != nil {
		return nil, err
	}
	covered := d.covered(d.Member.Group)
	if shared < covered {
		return nil, fmt.Errorf("%w: it contradicts the snapshot in %s", ErrNotContinued, d.Path)
	}
	if end := w.beforeFirst(); shared < end.Index {
		// A gap follows the shared entry, and can be stored only after a snapshot that ends there.
		if covered != shared {
			return nil, fmt.Errorf("%w: it skips from entry %d to %d, and %s has no snapshot of the former; start that "+
				"member beside the witness, so that it takes one", ErrNotContinued, shared, end.Index, d.Path)
		}
		tail.Skip(raft.SnapshotMeta{Last: raft.LogID{Term: end.Term, Index: shared}, Configuration: *tail.ConfigurationAt(shared)})
		shared = end.Index
	}
	return tail, w.appendTo(tail, shared, write)
}

// CheckWitnessLog returns nil if [Dir.Recover] can append the entries of the witness to the member's log.
func (d Dir) CheckWitnessLog(witness Dir) (err error) {
	w, err := openWitnessLog(witness)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.store.Close()) }()
	d, store, err := d.openForRecovery(true)
	if err != nil {
		return err
	}
	_, err = w.extend(d, store, discard)
	return errors.Join(err, store.Close())
}

func discard(logmanager.Write) error { return nil }

// UnpackForRecovery turns a backup into a data directory that [Dir.Recover] can recover. The directory has the
// backup as its snapshot and an empty log, and belongs to the group from which the backup was taken. Its member can't
// vote until it is recovered.
//
// The witness's log must have the entries that directly follow the backup. Otherwise UnpackForRecovery
// fails, and creates nothing. If d is read-only, it only performs the checks. The argument own is as for [Dir.Import].
func (d Dir) UnpackForRecovery(own Stores, backup io.Reader, witness Dir) (meta raft.SnapshotMeta, err error) {
	backup, err = snapshot.ReconfigureExport(backup, func(m raft.SnapshotMeta) raft.Configuration {
		// This callback changes nothing. It only captures the backup's metadata.
		meta = m
		return m.Configuration
	})
	if err != nil {
		return meta, err
	}
	if err := checkContinues(witness, meta); err != nil {
		return meta, err
	}
	// Use a Dir without ReadOnly for this check, because the read-only file system pretends that every directory
	// exists.
	isOccupied := (Dir{Path: d.Path}).HasLog()
	if own.Log != nil {
		isOccupied = hasEntries(own.Log, d.Member.Group)
	} else if d.Places.Log.Kind != "" {
		isOccupied = d.mayHaveEntries(d.Places.Log)
	}
	if isOccupied {
		return meta, fmt.Errorf("%s %w", d.Path, errOccupied)
	}
	if err := d.checkNoState(); err != nil {
		return meta, err
	}
	if d.ReadOnly {
		return meta, nil
	}
	undoLog, undoSnapshots := d.undoer(logDir), d.undoer(snapshotDir)
	if err := d.unpack(own, backup, meta); err != nil {
		return meta, errors.Join(err, undoLog(), undoSnapshots())
	}
	return meta, nil
}

// checkContinues returns an error unless the witness's log has the entries that directly follow the given snapshot.
func checkContinues(witness Dir, meta raft.SnapshotMeta) error {
	w, err := openWitnessLog(witness)
	if err != nil {
		return err
	}
	empty := logmanager.Stored{HardState: raft.HardState{Term: meta.Last.Term}, Base: meta.Last, Last: meta.Last}
	tail, err := logmanager.New(empty, meta, 0)
	if err == nil {
		_, err = w.lastShared(tail)
	}
	return errors.Join(err, w.store.Close())
}

// unpack stores a backup as the member's snapshot, and creates an empty log that continues after it.
func (d Dir) unpack(s Stores, backup io.Reader, meta raft.SnapshotMeta) (err error) {
	tracker := d.TrackStores(s)
	if s.Snapshots == nil {
		if s.Snapshots, err = d.OpenSnapshots(); err != nil {
			return d.explainOpen(err)
		}
		defer func() { err = errors.Join(err, s.Snapshots.Close()) }()
	}
	if _, found := s.Snapshots.Newest(); found {
		return fmt.Errorf("%s %w", d.Path, errOccupied)
	}
	if _, err := s.Snapshots.(importer).Import(backup); err != nil {
		return err
	}
	if s.Log == nil {
		if s.Log, err = d.OpenLog(); err != nil {
			return d.explainOpen(err)
		}
		defer func() { err = errors.Join(err, s.Log.Close()) }()
	}
	hard := raft.HardState{Term: meta.Last.Term, Incarnation: max(message.ForeignIncarnation+1, rand.Uint64())}
	if err := s.Log.Write([]logmanager.Write{{Seq: 1, Group: d.Member.Group, HardState: &hard, Reset: meta.Last}}); err != nil {
		return err
	}
	tracker.Settle(meta.Last, &meta.Configuration)
	return nil
}
