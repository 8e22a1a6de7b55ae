//go:build go1.27

package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/logmanager"
	jraft "github.com/jraft-go/jraft/raft"
)

// logStore implements [logmanager.Store] on the program's LogStore and StableStore. It orders its writes so that, after
// a crash at any point, both jraft and hashicorp/raft can start from the stores.
type logStore struct {
	logs     LogStore
	stable   StableStore
	snapshot func() jraft.SnapshotMeta // returns the newest snapshot
	// appending is an optional hook that is called before each StoreLogs, with the last entry of the batch.
	appending func(last *Log) error
	appended  func(logs []*Log, begun time.Time)
	log       *slog.Logger

	maxCommandBytes int
	// use is the write state of the store: "unwritten" after loading, "written" after the first write, or "sealed"
	// while writes are rejected so that BootstrapCluster can restart the node.
	use atomic.Int32

	stored   storedEntries
	deleting sync.RWMutex  // keeps a Read from mixing entries from before and after a truncation
	base     atomic.Uint64 // the index before the log's first entry
	// lastRestore is the index of the newest entry that carries part of a backup for [Raft.Restore].
	lastRestore atomic.Uint64

	// The following fields need no lock, because they are used only to load and to write the log.
	preloaded *logmanager.Stored
	hard      jraft.HardState
	// configurations lists every configuration that a truncation could bring back into effect, oldest first. It is
	// never empty.
	configurations []jraft.Configuration
	// obsolete is true if no usable entries were found at startup. The next write then deletes any stale entries that
	// are left in the LogStore.
	obsolete bool
	// restoring is true while the log contains entries from Raft.Restore. A warning is logged whenever it changes.
	restoring bool
	failure   error
}

const (
	unwritten = iota
	written
	sealed
)

var errSealed = errors.New("this member restarts to bootstrap its group")

// seal makes the store reject writes until the next Load. It returns false if a write has already happened.
//
// BootstrapCluster calls seal before it stops the running node and starts a new one. If seal succeeds, the old node has
// not even stored a term. So it has applied nothing, and can safely be discarded.
func (s *logStore) seal() bool { return s.use.CompareAndSwap(unwritten, sealed) }

// Load returns the stored state of the log. If preload has already read the log, Load returns that cached result, once.
func (s *logStore) Load(jraft.GroupID) (logmanager.Stored, error) {
	if stored := s.preloaded; stored != nil {
		s.preloaded = nil
		return *stored, nil
	}
	return s.load()
}

// preload reads the log before the node starts, and returns the newest configuration. It caches the result, so that the
// next Load need not read the log again.
func (s *logStore) preload() (jraft.Configuration, error) {
	stored, err := s.load()
	if err != nil {
		return jraft.Configuration{}, fmt.Errorf("raft: load the log: %w", err)
	}
	s.preloaded = &stored
	// The previous process may have stopped during a skip, whose snapshot has a joint configuration.
	s.warnOfRestoreEntries(s.configurations[0].Joint())
	return s.configurations[len(s.configurations)-1], nil
}

// load reads the whole log, and writes nothing.
func (s *logStore) load() (stored logmanager.Stored, err error) {
	s.use.Store(unwritten)
	if s.hard, err = loadHardState(s.stable); err != nil {
		return stored, err
	}
	snapshot := s.snapshot()
	if stored, err = s.scan(snapshot.Last); err != nil {
		return stored, err
	}
	// The stores may have been initialized with a snapshot, but without a term. Raise the term to that of the last
	// entry.
	stored.HardState = s.hard
	if s.hard.Term < stored.Last.Term {
		stored.HardState.Term, stored.HardState.Vote = stored.Last.Term, ""
	}
	s.base.Store(uint64(stored.Base.Index))
	s.stored.reset(stored.Base.Index, stored.Last.Index, stored.Runs)
	s.obsolete = stored.Last == stored.Base
	s.configurations = []jraft.Configuration{snapshot.Configuration}
	for _, e := range stored.Configurations {
		c, err := jraft.DecodeConfiguration(e.Index, e.Data)
		if err != nil {
			return stored, err
		}
		s.configurations = append(s.configurations, c)
	}
	return stored, nil
}

// scan reads the LogStore backward from its last entry, and returns the range of entries that is consistent with the
// snapshot. It leaves out the stale entries that hashicorp/raft may leave behind when it installs a snapshot: entries
// before a gap in the log, and entries from a deposed leader.
func (s *logStore) scan(snapshot jraft.LogID) (logmanager.Stored, error) {
	empty := logmanager.Stored{Base: snapshot, Last: snapshot}
	last, err := s.logs.LastIndex()
	if err != nil || jraft.Index(last) < snapshot.Index {
		return empty, err
	}
	found := empty
	for i := jraft.Index(last); i > snapshot.Index; i-- {
		e, err := s.entry(i)
		switch {
		case errors.Is(err, ErrLogNotFound):
			return empty, fmt.Errorf("%w: entry %d is missing, and the snapshot ends with entry %d; "+
				"remove this member, empty its stores, and add it again", jraft.ErrCorrupt, i, snapshot.Index)
		case err != nil:
			return empty, err
		case e.Term < snapshot.Term:
			return empty, nil
		case e.Kind == jraft.EntryConfiguration:
			found.Configurations = append(found.Configurations, e)
		}
		if i == jraft.Index(last) {
			found.Last = e.ID()
		}
		s.prepend(&found, &e)
	}
	s.scanTrailing(&found)
	slices.Reverse(found.Runs)
	slices.Reverse(found.Configurations)
	return found, nil
}

// scanTrailing scans the log backward from the snapshot's last entry, and adds the entries to found. They are optional:
// they only let a slow follower catch up without a snapshot.
//
// The scan stops at an unreadable entry, or at an entry from a term before the snapshot's. Entries of the snapshot's
// own term are certainly committed (§5.3, Log Matching). Older entries may be uncommitted leftovers, which
// hashicorp/raft can leave behind when it installs a snapshot.
func (s *logStore) scanTrailing(found *logmanager.Stored) {
	e, err := s.entry(found.Base.Index)
	if err != nil || e.ID() != found.Base {
		return
	}
	for e.Index > 0 {
		var before jraft.Entry
		if e.Index > 1 {
			if before, err = s.entry(e.Index - 1); err != nil || before.Term != e.Term {
				return
			}
		}
		s.prepend(found, &e)
		found.Base, e = before.ID(), before
	}
}

// prepend records the index and term of e during the backward scan of the log. found.Runs has one element for each
// range of entries with the same term, newest first.
func (s *logStore) prepend(found *logmanager.Stored, e *jraft.Entry) {
	if e.Kind == jraft.EntryRestore {
		s.lastRestore.CompareAndSwap(0, uint64(e.Index))
	}
	if n := len(found.Runs); n > 0 && found.Runs[n-1].Term == e.Term {
		found.Runs[n-1].First = e.Index
	} else {
		found.Runs = append(found.Runs, logmanager.Run{First: e.Index, Term: e.Term})
	}
}

func (s *logStore) entry(i jraft.Index) (jraft.Entry, error) {
	var l Log
	if err := s.logs.GetLog(uint64(i), &l); err != nil {
		return jraft.Entry{}, fmt.Errorf("read entry %d: %w", i, err)
	}
	e, err := ourEntry(&l)
	if e.Kind == jraft.EntryCommand && len(e.Data) > s.maxCommandBytes { // the entry would be too large to replicate
		err = fmt.Errorf("%w: entry %d has %d bytes: raise Options.MaxCommandBytes on all members",
			jraft.ErrTooLarge, i, len(e.Data))
	}
	return e, err
}

func (s *logStore) Read(
	_ jraft.GroupID, lo, hi jraft.Index, maxBytes int, dst []jraft.Entry,
) ([]jraft.Entry, error) {
	s.deleting.RLock()
	defer s.deleting.RUnlock()
	first, last, err := s.bounds()
	if err != nil {
		return dst, err
	}
	if uint64(lo) < first || last == 0 {
		return dst, jraft.ErrCompacted
	}
	for i := lo; i <= min(hi, jraft.Index(last)); i++ {
		e, err := s.entry(i)
		if err != nil {
			return dst, err
		}
		maxBytes -= e.FrameBytes()
		if maxBytes < 0 && i > lo {
			break
		}
		dst = append(dst, e)
	}
	return dst, nil
}

func (s *logStore) bounds() (first, last uint64, err error) {
	if first, err = s.logs.FirstIndex(); err == nil {
		last, err = s.logs.LastIndex()
	}
	return first, last, err
}

func (s *logStore) Write(batch []logmanager.Write) error {
	s.use.CompareAndSwap(unwritten, written)
	if s.use.Load() == sealed {
		return errSealed
	}
	for len(batch) > 0 && s.failure == nil {
		// Count how many writes can share one sync: the first, and the writes after it that only append.
		n := 1
		for n < len(batch) && batch[n].HardState == nil && batch[n].Reset.Index == 0 &&
			batch[n].Truncate == 0 {
			n++
		}
		s.failure = s.prepare(&batch[0])
		if s.failure == nil {
			s.failure = s.append(batch[:n])
		}
		for _, w := range batch[:n] {
			s.base.Store(max(s.base.Load(), uint64(w.Compact), uint64(w.Reset.Index)))
		}
		if s.failure == nil {
			s.warnOfRestoreEntries(s.restoring)
		}
		batch = batch[n:]
	}
	return s.failure
}

// warnOfRestoreEntries logs a warning when the log receives entries from [Raft.Restore]. hashicorp/raft can't apply
// such entries, so the member can't switch back to that library. A second message is logged once the entries have been
// compacted. If maySkip is set, a joint configuration counts as part of a restore.
func (s *logStore) warnOfRestoreEntries(maySkip bool) {
	was := s.restoring
	// When the log skips to the index of the backup, it drops the entries before the joint configuration of that skip has ended.
	s.restoring = s.lastRestore.Load() > s.base.Load() || (maySkip && s.configurations[len(s.configurations)-1].Joint())
	switch {
	case s.restoring && !was:
		s.log.Warn("raft: the log has entries of a restore: don't go back to hashicorp/raft now")
	case was && !s.restoring:
		s.log.Warn("raft: the entries of the restore are gone: this member can go back to hashicorp/raft")
	}
}

// prepare stores the hard state of w, and executes its reset or truncation.
func (s *logStore) prepare(w *logmanager.Write) error {
	if w.HardState != nil {
		if err := saveHardState(s.stable, s.hard, *w.HardState); err != nil {
			return fmt.Errorf("store term and vote: %w", err)
		}
		s.hard = *w.HardState
	}
	const end = ^jraft.Index(0)
	if w.Reset.Index > 0 || s.obsolete {
		snapshot := s.snapshot()
		if snapshot.Last != w.Reset && w.Reset.Index > 0 {
			// Only the newest snapshot's configuration is known, but the log is being reset to a different snapshot.
			// Assume an empty configuration, so that the next configuration entry is always stored as a membership
			// change.
			snapshot.Configuration = jraft.Configuration{}
		}
		s.obsolete, s.configurations = false, []jraft.Configuration{snapshot.Configuration}
		base := max(w.Reset.Index, jraft.Index(s.base.Load()))
		s.stored.reset(base, base, nil)
		return s.delete(0, end)
	}
	if w.Truncate == 0 {
		return nil
	}
	for n := len(s.configurations) - 1; n > 0 && s.configurations[n].Index >= w.Truncate; n-- {
		s.configurations = s.configurations[:n]
	}
	s.stored.truncate(w.Truncate)
	return s.delete(w.Truncate, end)
}

// append stores the entries of all given writes in one batch, and then performs any log compaction that they request.
func (s *logStore) append(writes []logmanager.Write) error {
	var logs []*Log
	var compact jraft.Index
	for _, w := range writes {
		for i := range w.Entries {
			l, err := s.theirLog(&w.Entries[i])
			if err != nil {
				return err
			}
			logs = append(logs, l)
		}
		compact = max(compact, w.Compact)
	}
	if len(logs) > 0 {
		if err := s.store(logs); err != nil {
			return fmt.Errorf("store %d entries from %d on: %w", len(logs), logs[0].Index,
				explainSealed(err))
		}
	}
	if compact == 0 {
		return nil
	}
	for len(s.configurations) > 1 && s.configurations[1].Index <= compact {
		s.configurations = s.configurations[1:]
	}
	defer metrics.since(time.Now(), "compactLogs")
	s.stored.compact(compact)
	return s.delete(0, compact)
}

func (s *logStore) store(logs []*Log) error {
	begun := time.Now()
	if s.appending != nil {
		if err := s.appending(logs[len(logs)-1]); err != nil {
			return err
		}
	}
	if err := s.logs.StoreLogs(logs); err != nil {
		return err
	}
	s.stored.add(logs)
	s.appended(logs, begun)
	return nil
}

// explainSealed adds the remedy to a raft-wal error that persists across restarts. raft-wal refuses all appends after a
// crash between sealing a segment and recording the next one. The only repair would be to delete the last entry, but
// this member may have acknowledged that entry.
func explainSealed(err error) error {
	if err.Error() != "segment is sealed" { // compare the text, to avoid importing raft-wal
		return err
	}
	return fmt.Errorf("%w: raft-wal can't recover from a crash while it changed segments; "+
		"remove this member, empty its stores, and add it again", err)
}

// theirLog converts a jraft entry to a hashicorp/raft Log for storing. It must be called in log order, because it
// tracks the current configuration.
func (s *logStore) theirLog(e *jraft.Entry) (l *Log, err error) {
	switch e.Kind {
	case jraft.EntryCommand:
		l = unpackCommand(e)
	case jraft.EntryConfiguration:
		c, err := jraft.DecodeConfiguration(e.Index, e.Data)
		if err != nil {
			return nil, err
		}
		l = configurationLog(e, c, s.configurations[len(s.configurations)-1])
		s.configurations = append(s.configurations, c)
	case jraft.EntryNoop:
		l = newLog(e)
		l.Type = LogNoop
	case jraft.EntryRestore:
		l = newLog(e)
		l.Type = logRestore
		s.lastRestore.Store(l.Index)
	default:
		err = fmt.Errorf("%w: entry %d has kind %d, which the stores of hashicorp/raft can't hold",
			jraft.ErrFormat, e.Index, e.Kind)
	}
	return l, err
}

// delete removes the entries from index lo to hi, inclusive. The range may extend beyond the stored log.
func (s *logStore) delete(lo, hi jraft.Index) error {
	s.deleting.Lock()
	defer s.deleting.Unlock()
	first, last, err := s.bounds()
	first, last = max(first, uint64(lo), 1), min(last, uint64(hi))
	if err == nil && first <= last {
		err = s.logs.DeleteRange(first, last)
	}
	if err != nil {
		return fmt.Errorf("delete entries %d to %d: %w", first, last, err)
	}
	return nil
}

// CanRewind implements [logmanager.RewindingStore]. A LogStore can't move the beginning of its log back.
func (*logStore) CanRewind() bool { return false }

// Close leaves the stores open: they belong to the program.
func (*logStore) Close() error { return nil }
