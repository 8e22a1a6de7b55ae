package typed

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

const snapshotMagic = format.TypedMagic

// Snapshot implements [fsm.StateMachine].
func (m snapshots) Snapshot() (fsm.Saver, error) {
	if m.Ended() {
		return nil, errEnded
	}
	if m.app.state.savesItself {
		m.noteLosses(m.inspectAll(nil))
		return m.pin(false, func(s any) (fsm.Saver, error) { return s.(snapshotter).Snapshot() })
	}
	if m.disk != nil {
		// Without a checkpoint that is as new as this snapshot, the next start would load the whole snapshot.
		m.beginCheckpoint()
	}
	state, err := m.capture(pack.OmitZero)
	if err != nil {
		return nil, err
	}
	s := m.saverOfDraft(state)
	s.found = m.inspectAll(state.draft)
	return s, nil
}

// capture is like encode, but the result can also save the entries of a Map on disk. The caller must release it.
func (m snapshots) capture(z pack.Zeros) (encodedState, error) {
	state, err := m.encode(z)
	if err == nil && m.disk != nil {
		state.view = m.disk.View()
		state.draft.ReadFrom(state.view)
	}
	return state, err
}

// encode captures the state for a snapshot or a digest. The result's Save method finishes the encoding later, without
// blocking commands.
func (m snapshots) encode(z pack.Zeros) (encodedState, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	defer m.comparer.notePause(time.Now(), false)
	state, err := m.app.state.draft(m.state, z)
	if err != nil {
		err = fmt.Errorf("typed: the state can't be encoded: %w", err)
	}
	return state, err
}

// encodedState is the fsm.Saver for a partly encoded state. If user code took part in the encoding, Save first checks
// that the state can be decoded. An unreadable snapshot would lose data once the log is compacted.
type encodedState struct {
	draft *pack.Draft
	// check verifies that the encoded state can be decoded again. It is nil if decoding can't fail.
	check func(context.Context) error
	// view holds the entries of the Maps on disk, or is nil.
	view kv.View
}

func (s encodedState) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if s.check != nil {
		if err := s.check(ctx); err != nil {
			return cmp.Or(ctx.Err(),
				fmt.Errorf("typed: the state is not saved, because it could not be restored: %w", err))
		}
	}
	return s.draft.Save(ctx, w)
}

func (s encodedState) Release() {
	if s.view != nil {
		s.view.Close()
	}
}

// pin calls f, which runs the Snapshot or Digest method of the user's state type. It takes the write lock, because
// those methods may write to the state, for example when they clone a copy-on-write tree.
func (m snapshots) pin(digest bool, f func(any) (fsm.Saver, error)) (fsm.Saver, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.comparer.notePause(time.Now(), digest)
	state, err := f(m.state)
	if err != nil || state == nil {
		return nil, err
	}
	return m.newSaver(state), nil
}

func (m snapshots) saverOfDraft(state encodedState) *saver {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.newSaver(state)
}

// newSaver wraps a point-in-time view of the application's state with the rest of a snapshot: the header flags and the
// idempotency keys. The caller holds m.mu.
func (m snapshots) newSaver(state fsm.Saver) *saver {
	flags := flag(m.app.codec != nil, flagOwnCodec) | flag(m.app.state.savesItself, flagOwnSnapshot) |
		flag(m.AwaitsBackup(), flagStaged) | flag(m.Held(), flagHeld) | flag(m.keys.usesExpiry, flagExpiry)
	return &saver{flags: flags, keys: m.keys.save(), state: state, disk: m.disk, others: m.others,
		events: m.app.eventsOf(m.state), inspections: &m.inspections}
}

// saver is the fsm.Saver of a typed state machine. It writes a header, the idempotency keys, and then the state.
type saver struct {
	flags byte
	keys  savedKeys
	state fsm.Saver
	disk  *btree.Disk // nil for a state in memory

	others otherPrograms
	// events holds the state's outgoing events. Save checks that members with older programs can decode them.
	events []feedEvents
	digest bool
	// found is an unfinished search for data that this snapshot would lose, or nil. Save finishes it, and records the
	// warnings.
	found *pack.Inspection
	*inspections
}

func (s *saver) Save(ctx context.Context, w fsm.SnapshotWriter) (err error) {
	failure := s.disk.Guard(func() { err = s.save(ctx, w) })
	return cmp.Or(failure, err)
}

func (s *saver) save(ctx context.Context, w fsm.SnapshotWriter) error {
	s.noteLosses(s.found)
	s.found = nil
	if err := s.others.checkSaved(ctx, s.state, s.events, s.digest); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	head := bufio.NewWriter(w)
	// Ignore the error here, because head.Flush returns it below.
	_, _ = head.Write(append([]byte(snapshotMagic), formatVersion, s.flags))
	s.keys.write(head)
	if err := head.Flush(); err != nil {
		return err
	}
	return s.state.Save(ctx, w)
}

func (s *saver) Release() { s.state.Release() }

// digester wraps a [machine] to add the method of [fsm.Digester]. It is used only if the application's state can be
// hashed.
type digester struct{ *machine }

// Digest implements [fsm.Digester]. It leaves out the replies that are cached for idempotency keys, because their error
// texts may differ between releases.
func (m digester) Digest() (pinned fsm.Saver, err error) {
	if m.app.state.savesItself {
		pinned, err = m.pin(true, func(s any) (fsm.Saver, error) {
			return s.(fsm.Digester).Digest()
		})
	} else {
		state, err := m.capture(m.zeros)
		if err != nil {
			return nil, err
		}
		state.check = nil
		pinned = m.saverOfDraft(state)
	}
	if s, ok := pinned.(*saver); ok {
		s.keys.dropReplies()
		s.digest = true
	}
	return pinned, err
}
