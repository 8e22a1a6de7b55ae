//go:build go1.26

package raft

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/fsm"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// The FSM is restored from the reader that its own SnapshotStore returns from Open, because it may depend on that
// reader's concrete type. The only exception is the trial restore of a backup.

// storedSnapshot names a snapshot in the program's store.
type storedSnapshot struct {
	id   string
	last jraft.Index
}

// restorePause is the time between two attempts to restore a snapshot.
const restorePause = time.Second

// wrappedContent is a [ReadCloserWrapper]: some state machines need the reader of their own store.
type wrappedContent struct{ io.ReadCloser }

func (w wrappedContent) WrappedReadCloser() io.ReadCloser { return w.ReadCloser }

func (m *machine) restoreContent(content io.ReadCloser) error {
	begun := time.Now()
	err := m.fsm.Restore(wrappedContent{content})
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
	return nil
}

// install restores a snapshot received from another member, unless the state has already reached that index.
func (m *machine) install(s storedSnapshot) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.last <= m.applied || m.has(s.last) {
		return nil
	}
	return m.restoreStored(s)
}

// lockRestored locks m.mu once the FSM's state is known. Until then it retries the restore that failed. After a failed
// installation the leader usually resends the snapshot, but a new leader may send entries instead.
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
		if !sound { // the lock is also released after a panic
			m.mu.Unlock()
		}
	}()
	return m.failed == nil || m.restoreStored(*m.failed) == nil
}

// Restore restores a backup, or returns to the previous state after the trial restore of a backup. Other snapshots
// have already been restored, and are skipped.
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
	m.lockRestored() // the group has accepted the backup, so retry until this member has restored it too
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
		// A trial restore begins by taking a snapshot that is one entry later than the backup, so this is a trial.
		return m.beginTrial(meta, r)
	}
	w, err := m.snapshots.fill(meta, r)
	if err == nil {
		err = w.close()
	}
	if err != nil {
		return fmt.Errorf("write the backup to the SnapshotStore: %w", err)
	}
	// A failure is recorded in m.failed, and retried by lockRestored.
	_ = m.restoreStored(storedSnapshot{w.sink.ID(), meta.Last.Index})
	return nil
}

// trial is a backup that one member restores as a test, before the group gets it. It must not be stored as a
// snapshot, because after a crash it would become this member's state. So the FSM reads it as a plain stream.
type trial struct {
	backup io.Reader
	stable StableStore
	read   bool // the FSM has begun to read the backup
}

// Read reads the backup. The first call durably records that the FSM's state can't be trusted at the next start.
func (t *trial) Read(p []byte) (int, error) {
	if !t.read {
		if err := t.stable.SetUint64([]byte(keyTrial), 1); err != nil {
			return 0, err
		}
		t.read = true
	}
	return t.backup.Read(p)
}

// beginTrial tests a backup, and returns an error if the backup is rejected. Normally the test is that the FSM restores
// the backup. That is impossible if the FSM does not accept a plain stream, or if the store keeps no copy of the
// previous state. The test is then only to write the backup to the SnapshotStore.
func (m *machine) beginTrial(meta jraft.SnapshotMeta, backup io.Reader) error {
	m.trial = trial{backup: backup, stable: m.snapshots.stable}
	live := m.snapshots.live.Load()
	if !live {
		if err := m.restoreContent(io.NopCloser(&m.trial)); err == nil || m.trial.read {
			m.trial.read = true
			return err
		}
	}
	w, err := m.snapshots.fill(meta, backup)
	if err == nil && live { // closing is safe, because a live store only sets the snapshot aside
		return w.close()
	} else if err == nil {
		w.Abort()
	}
	return err
}

func (m *machine) endTrial(own snapshotReader) error {
	tried := m.trial.read
	if m.trial = (trial{}); m.snapshots.live.Load() && !tried {
		return nil
	}
	if err := m.restoreContent(own.ReadCloser); err != nil && tried {
		return err
	}
	return m.snapshots.stable.SetUint64([]byte(keyTrial), 0)
}

// start restores the FSM from the newest snapshot, unless the FSM keeps its state itself. It reports whether the
// previous run ended during a trial restore.
func (m *machine) start(keepsState bool) (interrupted bool, err error) {
	last, indexErr := m.logs.logs.LastIndex()
	trying, trialErr := optional(m.snapshots.stable.GetUint64([]byte(keyTrial)))
	if err := errors.Join(indexErr, trialErr); err != nil {
		return false, err
	}
	restore := m.restoreByID
	if keepsState && trying == 0 {
		restore = func(string) error { return nil }
	}
	err = m.snapshots.load(last, restore)
	m.ahead.Store(uint64(m.snapshots.current().Last.Index))
	return trying != 0, err
}
