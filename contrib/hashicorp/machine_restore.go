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

// The state machine gets what its own SnapshotStore returns from Open, because it may know the type
// of that reader. Only the trial of a backup is an exception.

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

// restoreStored needs the lock.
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

// install restores a snapshot of another member, unless the log was faster.
func (m *machine) install(s storedSnapshot) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.last <= m.applied || m.has(s.last) {
		return nil
	}
	return m.restoreStored(s)
}

// lockSound takes the lock once the state is known. After a failed install the leader usually sends
// the snapshot again, but the next leader may send entries instead.
func (m *machine) lockSound() {
	for !m.tryLockSound() {
		select {
		case <-time.After(restorePause):
		case <-m.halt:
			abandon()
		}
	}
}

func (m *machine) tryLockSound() (sound bool) {
	m.mu.Lock()
	defer func() {
		if !sound { // also after a panic
			m.mu.Unlock()
		}
	}()
	return m.failed == nil || m.restoreStored(*m.failed) == nil
}

// Restore has work to do for a backup, and for the way back from its trial.
func (m *machine) Restore(r fsm.SnapshotReader) error {
	m.restored = true
	last := r.Meta().Last
	if m.has(last.Index) {
		return nil
	}
	m.awaitTurn(last)
	if err := m.replaceState(r); err != nil {
		return err
	}
	m.lockSound() // the group has accepted the backup, so this member tries until it has it, too
	defer m.mu.Unlock()
	return nil
}

func (m *machine) replaceState(r fsm.SnapshotReader) error {
	m.lockSound()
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
	case meta.Last.Index < m.snapshots.lastTaken(): // a trial begins with a snapshot, one entry later
		return m.beginTrial(meta, r)
	}
	w, err := m.snapshots.fill(meta, r)
	if err == nil {
		err = w.close()
	}
	if err != nil {
		return fmt.Errorf("put it into the SnapshotStore: %w", err)
	}
	_ = m.restoreStored(storedSnapshot{w.sink.ID(), meta.Last.Index}) // it notes a failure
	return nil
}

// trial is a backup that one member tries before the group gets it. It must not become a snapshot:
// a crash would make it the state of this member. So the state machine gets it as a plain stream.
type trial struct {
	backup io.Reader
	stable StableStore
	read   bool // the state machine has begun to read it
}

// Read first notes that the state can't be trusted at the next start.
func (t *trial) Read(p []byte) (int, error) {
	if !t.read {
		if err := t.stable.SetUint64([]byte(keyTrial), 1); err != nil {
			return 0, err
		}
		t.read = true
	}
	return t.backup.Read(p)
}

// beginTrial returns why a backup is refused. The store alone judges it if the state machine takes
// no plain stream, or if the store has no copy to which the state could return.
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
	if err == nil && live { // such a store only puts it aside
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

// start brings the state machine to the newest snapshot, unless it keeps its state itself. It
// reports whether the member has ended during a trial.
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
