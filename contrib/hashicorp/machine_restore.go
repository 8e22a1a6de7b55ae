//go:build go1.27

package raft

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// A program's FSM.Restore may type-assert its reader to the type that its own SnapshotStore returns. So every snapshot
// is written to that store first, and restored from there. There is one exception: when a backup is loaded only to
// validate it before replication, the FSM reads it directly.

// storedSnapshot names a snapshot in the program's store.
type storedSnapshot struct {
	id   string
	last jraft.Index
}

// restorePause is the time between two attempts to restore a snapshot.
const restorePause = time.Second

// wrappedContent is the reader that is passed to FSM.Restore. It implements [ReadCloserWrapper], because some state
// machines unwrap it to get the reader that their SnapshotStore has returned.
type wrappedContent struct {
	io.ReadCloser
	store *snapshotStore
	// isUnwrapped is set once the FSM has taken the inner reader, whose reads this package can't see.
	isUnwrapped atomic.Bool
}

// Read reports its progress to the node, which does not see reads from the program's SnapshotStore. A leader that is slower
// than its followers to restore a backup would otherwise count as stuck, and be replaced.
func (w *wrappedContent) Read(p []byte) (int, error) {
	n, err := w.ReadCloser.Read(p)
	w.store.state.reads.Add(1)
	w.report(n)
	return n, err
}

func (w *wrappedContent) report(bytes int) {
	if report := w.store.reportRead.Load(); report != nil {
		_ = (*report)(bytes) // an error only means that the node no longer needs that backup
	}
}

func (w *wrappedContent) WrappedReadCloser() io.ReadCloser {
	w.isUnwrapped.Store(true)
	return w.ReadCloser
}

// assumeProgress reports progress to the node in each interval after the FSM has unwrapped the reader, until ended is closed.
// Such an FSM may be slow or stuck, and hashicorp/raft keeps its leader in both cases.
//
// The calls that wait for the FSM still give up, because their caller may be what blocks the FSM.
func (w *wrappedContent) assumeProgress(interval time.Duration, ended <-chan struct{}) {
	for {
		select {
		case <-time.After(interval):
			if w.isUnwrapped.Load() {
				w.report(1)
			}
		case <-ended:
			return
		}
	}
}

func (m *machine) restoreContent(content io.ReadCloser) error {
	begun := time.Now()
	wrapped, ended := &wrappedContent{ReadCloser: content, store: m.snapshots}, make(chan struct{})
	defer close(ended)
	go wrapped.assumeProgress(m.heartbeatTimeout(), ended)
	err := m.fsm.Restore(wrapped)
	if err == nil {
		metrics.since(begun, "fsm", "restore")
		metrics.gauge(milliseconds(time.Since(begun)), "fsm", "lastRestoreDuration")
	}
	return err
}

func (m *machine) restoreByID(id string) error {
	_, content, err := m.snapshots.store.Open(id)
	if err != nil {
		return err
	}
	defer content.Close()
	return m.restoreContent(content)
}

// restoreStored restores the FSM from s, and records a failure in m.failed. The caller holds m.mu.
func (m *machine) restoreStored(s storedSnapshot) error {
	m.changed.Store(true)
	m.failed = &s
	if err := m.restoreByID(s.id); err != nil {
		m.log.Error("raft: the state machine failed to restore a snapshot; it gets no entries until "+
			"another attempt succeeds", "id", s.id, "error", err)
		return err
	}
	m.failed = nil
	m.ahead.Store(uint64(s.last))
	// If the key can't be cleared, the next start merely restores a snapshot that the FSM already has.
	_ = m.snapshots.stable.SetUint64([]byte(keyUnrestored), 0)
	return nil
}

// publish closes the sink of a snapshot that the FSM is about to restore. It first records that in the StableStore.
// Otherwise, after a crash before the end of FSM.Restore, a start with NoSnapshotRestoreOnStart would assume that the FSM
// has the snapshot. The caller holds m.mu.
func (m *machine) publish(w *snapshotWriter) error {
	if m.failed != nil {
		return w.close() // the key still names the earlier snapshot whose restore has failed
	}
	stable, index := m.snapshots.stable, uint64(w.meta.Last.Index)
	if err := stable.SetUint64([]byte(keyUnrestored), index); err != nil {
		return err
	}
	closeErr := w.close()
	// A store that does not list the snapshot now, such as a live store, can't get ahead of the FSM.
	if listed, err := m.snapshots.listedFrom(index); err == nil && listed == nil {
		return errors.Join(closeErr, stable.SetUint64([]byte(keyUnrestored), 0))
	}
	return closeErr
}

// hasSaved reports whether the program's store has saved a snapshot at index or later. The FSM's current state, which a
// live store lists, does not count.
func (s *snapshotStore) hasSaved(index uint64) (bool, error) {
	listed, err := s.listedFrom(index)
	if listed == nil || listed.Size > 0 {
		return listed != nil, err
	}
	opened, content, err := s.store.Open(listed.ID)
	if err != nil {
		return true, nil // the attempt to restore the snapshot reports the error, and falls back to an older one
	}
	_ = content.Close() // a read-only stream loses nothing if Close fails
	return !showsLiveStore(listed, opened), nil
}

// install stores a snapshot received from another member. It also restores the snapshot, unless the state has already
// reached that index.
func (m *machine) install(w *snapshotWriter) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := w.meta.Last.Index
	if last <= m.applied || m.has(last) {
		return w.close()
	}
	if err := m.publish(w); err != nil {
		return err
	}
	return m.restoreStored(storedSnapshot{w.sink.ID(), last})
}

// lockRestored locks m.mu. If the last FSM.Restore has failed, the FSM's state is undefined, so lockRestored first
// retries that restore until it succeeds. It can't rely on the leader to resend the snapshot, because a new leader may
// send entries instead.
func (m *machine) lockRestored() {
	for !m.tryLockRestored() {
		select {
		case <-time.After(restorePause):
		case <-m.halt:
			abandon()
		}
	}
}

func (m *machine) tryLockRestored() (sound bool) {
	m.mu.Lock()
	defer func() {
		// Return with m.mu locked only if the FSM's state is valid. Unlock if FSM.Restore has failed or panicked.
		if !sound {
			m.mu.Unlock()
		}
	}()
	return m.failed == nil || m.restoreStored(*m.failed) == nil
}

// Restore implements fsm.StateMachine. It ignores ordinary snapshots, because this package has already passed them to
// the FSM, at startup or when they arrived from the leader.
//
// It does act during [Raft.Restore]: it loads the backup into the FSM. If the backup was loaded only to validate it, a
// second call brings back the previous state.
func (m *machine) Restore(r fsm.SnapshotReader) error {
	m.restored = true
	last := r.Meta().Last
	if m.has(last.Index) {
		return nil
	}
	m.awaitApplicable(last)
	if err := m.replaceState(r); err != nil {
		return err
	}
	// If FSM.Restore has just failed on a backup, lockRestored retries it until it succeeds. Giving up is not an
	// option, because the group has already committed to that backup.
	m.lockRestored()
	defer m.mu.Unlock()
	return nil
}

func (m *machine) replaceState(r fsm.SnapshotReader) error {
	m.lockRestored()
	defer m.mu.Unlock()
	meta := r.Meta()
	if wrapper, ok := r.(interface{ Unwrap() snapshot.Reader }); ok {
		r = wrapper.Unwrap()
	}
	switch own, isOwn := r.(snapshotReader); {
	case m.has(meta.Last.Index):
		return nil
	case isOwn:
		return m.endTrial(own)
	case meta.Last.Index < m.snapshots.lastTaken():
		// The node is only validating the backup before it replicates it. The indexes reveal this case: before a
		// validation, the node saves its own state in a snapshot whose index is one higher than the backup's.
		return m.beginTrial(meta, r)
	}
	w, err := m.snapshots.fill(meta, r)
	if err == nil {
		if err = m.publish(w); err != nil {
			w.Abort()
		}
	}
	if err != nil {
		return retryAsDiskFull("write the backup to the SnapshotStore", err)
	}
	// The error can be ignored here: restoreStored remembers a failed restore, and lockRestored retries it.
	_ = m.restoreStored(storedSnapshot{w.sink.ID(), meta.Last.Index})
	return nil
}

// trial is the reader for a test restore: one member loads a backup to check it, before the backup is replicated to the
// group. The FSM reads the backup directly, bypassing the SnapshotStore. If the backup were stored there, it would
// become this member's state after a crash.
type trial struct {
	backup io.Reader
	// read is true once the FSM has begun to read the backup.
	read bool
	// isBegun is true once the FSM has been called. Until then there is nothing to undo.
	isBegun bool
}

func (t *trial) Read(p []byte) (int, error) {
	t.read = true
	return t.backup.Read(p)
}

// beginTrial validates a backup before it is replicated, by letting the FSM restore it. It returns an error if the
// backup is unusable.
//
// That is not always possible. The FSM may accept only readers from its own SnapshotStore, or the store may keep no
// snapshot from which to undo the restore. beginTrial then only checks that the backup can be written to the store.
func (m *machine) beginTrial(meta jraft.SnapshotMeta, backup io.Reader) error {
	m.trial = trial{backup: backup}
	live := m.snapshots.live.Load()
	if !live {
		// The trial overwrites the FSM's real state, possibly before the first read. If the process crashes, this flag makes
		// the next start restore the real state from a snapshot.
		if err := m.snapshots.stable.SetUint64([]byte(keyTrial), 1); err != nil {
			return fmt.Errorf("record the trial in the StableStore: %w", err)
		}
		m.trial.isBegun = true
		if err := m.restoreContent(io.NopCloser(&m.trial)); err == nil || m.trial.read {
			m.trial.read = true
			return err
		}
		// An FSM that refuses the stream unread may be its own store, and then can't restore its present state at a start.
		m.clearTrialFlag()
	}
	w, err := m.snapshots.fill(meta, backup)
	// The backup is only being validated, and must not become this member's snapshot, so normally the write is aborted.
	// A "live" store, which only mirrors the FSM's state, keeps nothing without a call of FSM.Restore. There the write
	// can safely be completed.
	if err == nil && live {
		return w.close()
	} else if err == nil {
		w.Abort()
	}
	return err
}

// endTrial undoes a trial with this member's own snapshot. The node also passes that snapshot after its log has skipped to the
// index of a backup. The FSM already has that state.
func (m *machine) endTrial(own snapshotReader) error {
	if m.trial.isBegun && (m.trial.read || !m.snapshots.live.Load()) {
		if err := m.restoreContent(own.ReadCloser); err != nil && m.trial.read {
			return err
		}
		m.clearTrialFlag()
	}
	m.trial = trial{}
	return nil
}

// clearTrialFlag ignores errors, such as that of a disk which the copies of the backup have filled. If the flag stays set,
// the next start merely restores the newest snapshot.
func (m *machine) clearTrialFlag() { _ = m.snapshots.stable.SetUint64([]byte(keyTrial), 0) }

// start restores the FSM from the newest snapshot, unless the FSM persists its own state (keepsState).
//
// The previous process may have died while the FSM had temporarily loaded a backup to validate it, or before the FSM had
// restored a stored snapshot. The persisted state is then wrong, so the snapshot is restored even with keepsState. The
// result repaired is true if the flags which record these cases are set, and are no longer needed.
func (m *machine) start(keepsState bool) (repaired bool, err error) {
	last, indexErr := m.logs.logs.LastIndex()
	trying, trialErr := optional(m.snapshots.stable.GetUint64([]byte(keyTrial)))
	unrestored, unrestoredErr := optional(m.snapshots.stable.GetUint64([]byte(keyUnrestored)))
	isBehind := false
	if unrestored != 0 {
		isBehind, err = m.snapshots.hasSaved(unrestored)
	}
	if err := errors.Join(indexErr, trialErr, unrestoredErr, err); err != nil {
		return false, err
	}
	restore := m.restoreByID
	if keepsState && trying == 0 && !isBehind {
		restore = func(string) error { return nil }
	}
	err = m.snapshots.load(last, restore)
	m.ahead.Store(uint64(m.snapshots.current().Last.Index))
	if err != nil || (trying == 0 && unrestored == 0) {
		return false, err
	}
	// If load has fallen back to an older snapshot, the next start must not assume that the FSM has the newest.
	newer, err := m.snapshots.listedFrom(m.ahead.Load() + 1)
	return newer == nil, err
}
