package typed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

const snapshotMagic = "\xc1typed"

// Snapshot implements [fsm.StateMachine].
func (m *machine[S]) Snapshot() (fsm.Saver, error) {
	if m.Ended() {
		return nil, errEnded
	}
	finish := m.inspectAll()
	if m.app.state.savesItself {
		finish()
		return m.pin(func(s *S) (fsm.Saver, error) { return any(s).(snapshotter).Snapshot() })
	}
	return m.encode(pack.OmitZero, func(b []byte) error {
		finish()
		return m.app.state.coder.check(b)
	})
}

// encode encodes the state now. Check, unless it is nil, is called when that is saved.
func (m *machine[S]) encode(z pack.Zeros, check func([]byte) error) (fsm.Saver, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	b, err := m.app.state.append(make([]byte, 0, m.encoded+m.encoded/8), m.state, z)
	if err != nil {
		return nil, fmt.Errorf("typed: the state can't be encoded: %w", err)
	}
	m.encoded = len(b)
	return m.saver(encodedState{b, check}), nil
}

// encodedState is saved only if it can be decoded, which is not certain with the user's methods or
// codec. A snapshot replaces the log, so one that can't be restored would lose the state.
type encodedState struct {
	fsm.Bytes
	check func([]byte) error
}

func (s encodedState) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if s.check != nil {
		if err := s.check(s.Bytes); err != nil {
			return fmt.Errorf("typed: the state is not saved, because it could not be restored: %w", err)
		}
	}
	return s.Bytes.Save(ctx, w)
}

// pin lets a state pin itself. No query runs meanwhile, because to clone a tree changes it.
func (m *machine[S]) pin(f func(*S) (fsm.Saver, error)) (fsm.Saver, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	state, err := f(m.state)
	if err != nil || state == nil {
		return nil, err
	}
	return m.saver(state), nil
}

func (m *machine[S]) saver(state fsm.Saver) *saver {
	flags := flag(m.app.codec != nil, flagOwnCodec) | flag(m.app.state.savesItself, flagOwnSnapshot)
	return &saver{flags: flags, keys: m.keys.keyList, state: state, others: m.others,
		inspections: &m.inspections}
}

// saver writes the keys, and then the state.
type saver struct {
	flags byte
	keys  keyList
	state fsm.Saver

	others otherPrograms
	digest bool
	*inspections
}

func (s *saver) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if err := s.others.checkSaved(s.state, s.digest); err != nil {
		return err
	}
	head := bufio.NewWriter(w)
	_, _ = head.Write(append([]byte(snapshotMagic), formatVersion, s.flags)) // Flush has the error
	s.keys.write(head)
	if err := head.Flush(); err != nil {
		return err
	}
	return s.state.Save(ctx, w)
}

func (s *saver) Release() { s.state.Release() }

// digester is a machine whose state has a digest.
type digester[S any] struct{ *machine[S] }

// Digest implements [fsm.Digester]. It leaves out the replies, which releases may word differently.
func (m digester[S]) Digest() (pinned fsm.Saver, err error) {
	if m.app.state.savesItself {
		pinned, err = m.pin(func(s *S) (fsm.Saver, error) { return any(s).(fsm.Digester).Digest() })
	} else {
		pinned, err = m.encode(m.zeros, nil)
	}
	if s, ok := pinned.(*saver); ok {
		s.keys.replies, s.digest = nil, true
	}
	return pinned, err
}

// Restore implements [fsm.StateMachine]. After an error the state is as before.
func (m *machine[S]) Restore(r fsm.SnapshotReader) error {
	state, keys, err := m.read(r, false)
	if err != nil {
		return err
	}
	m.app.state.derive(state)
	defer m.notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.keys, m.torn = state, keys, false
	m.pressure.note(&m.keys, m.app.limits)
	m.feedsChanged(m.state)
	return nil
}

// CheckBackup implements [fsm.BackupChecker]. It restores the backup into a state of its own.
func (m *machine[S]) CheckBackup(r fsm.SnapshotReader) error {
	_, _, err := m.read(r, true)
	return err
}

// read reads a snapshot. With check, a state may only say whether it could.
func (m *machine[S]) read(r fsm.SnapshotReader, check bool) (*S, keyTable, error) {
	stream := &watchedReader{Reader: r}
	rest := bufio.NewReader(stream)
	flags, keys, err := readHead(rest)
	state := new(S)
	var encoded []byte
	switch {
	case err != nil:
	case flags&flagOwnSnapshot == 0:
		encoded, err = m.decodeState(rest, flags, state)
	case !m.app.state.savesItself:
		err = errors.New("it was written by a state with its own method Snapshot")
	default:
		m.app.state.makeMaps(state)
		restore := any(state).(restorer).Restore
		if checker, ok := any(state).(fsm.BackupChecker); ok && check {
			restore = checker.CheckBackup
		}
		if err := restore(stateReader{r, rest}); err != nil {
			return nil, keys, err
		}
	}
	if _, checksItself := any(state).(fsm.BackupChecker); check && err == nil && !checksItself {
		err = m.app.state.tryDerive(state)
	}
	switch {
	case stream.err != nil:
		return nil, keys, stream.err
	case err != nil:
		return nil, keys, fmt.Errorf("typed: %w: this program can't read the snapshot: %w; keep the "+
			"data, and run a release that can", raft.ErrFormat, err)
	case check:
		return nil, keys, m.others.checkBackup(flags, encoded)
	}
	m.app.state.makeMaps(state)
	return state, keys, nil
}

func readHead(r *bufio.Reader) (flags byte, keys keyTable, err error) {
	const n = len(snapshotMagic)
	var head [n + 2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil || string(head[:n]) != snapshotMagic {
		return 0, keys, errors.New("it was not written by package typed")
	}
	if err := checkFormat(head[n], head[n+1]); err != nil {
		return 0, keys, err
	}
	keys, err = readKeys(r)
	return head[n+1], keys, err
}

func (m *machine[S]) decodeState(r io.Reader, flags byte, state *S) ([]byte, error) {
	if (flags&flagOwnCodec != 0) != (m.app.codec != nil) {
		return nil, errOtherCodec
	}
	if err := m.app.state.unfit; err != nil {
		return nil, fmt.Errorf("it is from before the state had its own method Snapshot, and %w", err)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return b, m.app.state.coder.decode(b, state)
}

// watchedReader keeps the error of a disk apart from those of the format.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// stateReader is a snapshot from where the state begins.
type stateReader struct {
	fsm.SnapshotReader
	rest io.Reader
}

func (r stateReader) Read(p []byte) (int, error) { return r.rest.Read(p) }
