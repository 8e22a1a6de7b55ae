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

// FSM.Restore may depend on the concrete type of the reader that the program's SnapshotStore returns from Open. So
// every snapshot is written to that store first, and restored from there. The only exception is the test of a backup,
// which the FSM reads directly; see the type trial.

// storedSnapshot names a snapshot in the program's store.
type storedSnapshot struct {
	id   string
	last jraft.Index
}

// restorePause is the time between two attempts to restore a snapshot.
const restorePause = time.Second

// wrappedContent is the reader that is passed to FSM.Restore. It implements [ReadCloserWrapper], because some state
// machines unwrap it to get the reader that their SnapshotStore has returned.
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
		// Keep the lock only on success. The unlock is deferred, so that it also happens if FSM.Restore panics.
		if !sound {
			m.mu.Unlock()
		}
	}()
	return m.failed == nil || m.restoreStored(*m.failed) == nil
}

// Restore implements fsm.StateMachine. It has work to do in only two cases: to load a backup, and to return to the
// previous state after a backup was loaded as a test. It skips ordinary snapshots, because the FSM has already restored
// them at startup or on arrival.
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
	// If the FSM has failed to restore the backup, retry until it succeeds. The group has already accepted the backup,
	// so this member can't reject it.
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
		// The backup is only being tested, before it is replicated. Such a test can be recognized because the member
		// first saves its own state, in a snapshot whose index is one higher than the backup's.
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

// trial is the reader for a test restore: one member loads a backup to check it, before the backup is replicated to the
// group. The FSM reads the backup directly, bypassing the SnapshotStore. If the backup were stored there, it would
// become this member's state after a crash.
type trial struct {
	backup io.Reader
	stable StableStore
	read   bool // the FSM has begun to read the backup
}

// Read reads the backup that is being tested. The first call sets a flag in the StableStore, because the FSM is about
// to overwrite its real state. After a crash, the flag forces the FSM to be restored from a snapshot.
func (t *trial) Read(p []byte) (int, error) {
	if !t.read {
		if err := t.stable.SetUint64([]byte(keyTrial), 1); err != nil {
			return 0, err
		}
		t.read = true
	}
	return t.backup.Read(p)
}

// beginTrial tests a backup before it is replicated, and returns an error if it is unusable. Normally it lets the FSM
// restore the backup. In two cases it only checks that the SnapshotStore accepts the backup: if the FSM rejects readers
// that don't come from its own store, and if the store keeps no copy of the current state to return to.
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
	// This kind of SnapshotStore makes a snapshot permanent only in FSM.Restore. So the sink can be closed without
	// making the tested backup this member's state.
	if err == nil && live {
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

// start restores the FSM from the newest snapshot, unless the FSM persists its own state (keepsState). It reports
// whether the previous process ended while the FSM had a backup loaded as a test. In that case the snapshot is always
// restored.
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
