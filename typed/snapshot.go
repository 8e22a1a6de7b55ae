package typed

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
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
	state, err := m.encode(pack.OmitZero)
	if err != nil {
		return nil, err
	}
	s := m.saverOfDraft(state)
	s.found, s.rebuild = m.inspectAll(state.draft), m.beginRebuildCheck(state.draft)
	return s, nil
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

func (encodedState) Release() {}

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
	return &saver{flags: flags, keys: m.keys.save(), state: state, others: m.others,
		events: m.app.eventsOf(m.state), inspections: &m.inspections}
}

// saver is the fsm.Saver of a typed state machine. It writes a header, the idempotency keys, and then the state.
type saver struct {
	flags byte
	keys  savedKeys
	state fsm.Saver

	others otherPrograms
	// events holds the state's outgoing events. Save checks that members with older programs can decode them.
	events []feedEvents
	digest bool
	// found is an unfinished search for data that this snapshot would lose, or nil. Save finishes it, and records the
	// warnings.
	found *pack.Inspection
	// rebuild is a check of the unstored Maps that Save has yet to run, or nil.
	rebuild *rebuildCheck
	*inspections
}

func (s *saver) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	s.noteLosses(s.found)
	s.runRebuildCheck(ctx, s.rebuild)
	s.found, s.rebuild = nil, nil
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
		state, err := m.encode(m.zeros)
		if err != nil {
			return nil, err
		}
		pinned = m.saverOfDraft(encodedState{draft: state.draft})
	}
	if s, ok := pinned.(*saver); ok {
		s.keys.dropReplies()
		s.digest = true
	}
	return pinned, err
}

// Restore implements [fsm.StateMachine]. After an error the state is as before.
func (m snapshots) Restore(r fsm.SnapshotReader) error {
	begun := time.Now()
	state, keys, flags, err := m.read(r, false)
	if err != nil {
		return err
	}
	m.comparer.noteRestore(begun)
	if m.localTimes {
		m.app.state.setLocalTimes(state, true)
	}
	m.app.state.derive(state)
	// Duplicates in a snapshot were stored before the index was unique. They only cause a warning.
	_ = m.app.state.settleIndexes(state)
	m.app.state.setReadOnly(state, true)
	if flags&(flagHeld|flagStaged) != 0 {
		m.suspendBackground()
	}
	defer m.notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.keys, m.torn = state, keys, false
	m.staged.Store(flags&flagStaged != 0)
	// Read the snapshot's metadata only if a real member runs this state machine. Tests without a member may pass a
	// reader that has no metadata.
	if m.member != nil {
		m.restored = r.Meta().Restored
	}
	m.setHeld(flags&flagHeld != 0)
	m.keysChanged()
	m.noteDuplicates()
	m.staleMaps.Store(nil)
	m.feedsChanged(m.state)
	return nil
}

// CheckBackup implements [fsm.BackupChecker]. It restores the backup into a temporary state, and leaves the live state
// unchanged.
func (m snapshots) CheckBackup(r fsm.SnapshotReader) error {
	_, _, flags, err := m.read(r, true)
	if err == nil && flags&flagStaged != 0 {
		err = errors.New("typed: the backup is of a group whose restore was unfinished, and has no data")
	}
	if err == nil && flags&flagHeld != 0 {
		if err = m.conf.Load().checkLevel(levelControl); err != nil {
			err = fmt.Errorf("typed: the group can't be held: %w", err)
		}
	}
	return err
}

// read decodes a snapshot, and returns its state, keys and flags. If check is set, it only verifies that all members
// could restore the snapshot, and returns no state.
func (m snapshots) read(r fsm.SnapshotReader, check bool) (any, keyStore, byte, error) {
	stream := &watchedReader{Reader: r}
	rest := bufio.NewReader(stream)
	flags, keys, err := readHead(rest)
	// Backups from snapshot.HoldExport have only a header here. The actual snapshot is in an attached file.
	if err == nil && flags&flagInFile != 0 {
		var file io.ReadCloser
		if file, err = r.OpenFile(format.TypedFile); err != nil {
			return nil, keys, flags, fmt.Errorf("typed: read a held backup: %w", err)
		}
		defer file.Close()
		stream.Reader, rest = file, bufio.NewReader(stream)
		held := flags & flagHeld
		flags, keys, err = readHead(rest)
		if err == nil && flags&flagInFile != 0 {
			err = fmt.Errorf("its file %s has no state", format.TypedFile)
		}
		flags |= held
	}
	state := m.app.state.zero()
	// encoded gets a copy of the state's bytes, if needed to check that other releases can decode them.
	var encoded bytes.Buffer
	switch {
	case err != nil:
	case flags&flagOwnSnapshot == 0 && check && len(m.others.list) > 0:
		err = m.decodeState(io.TeeReader(rest, &encoded), flags, state)
	case flags&flagOwnSnapshot == 0:
		err = m.decodeState(rest, flags, state)
	case !m.app.state.savesItself:
		err = errors.New("it was written by a state with its own method Snapshot")
	default:
		m.app.state.makeMaps(state)
		restore := state.(restorer).Restore
		if checker, ok := state.(fsm.BackupChecker); ok && check {
			restore = checker.CheckBackup
		}
		if err := restore(stateReader{r, rest}); err != nil {
			return nil, keys, flags, err
		}
	}
	if _, checksItself := state.(fsm.BackupChecker); check && err == nil && !checksItself {
		err = m.app.state.tryDerive(state)
	}
	switch {
	case stream.err != nil:
		return nil, keys, flags, stream.err
	case err != nil:
		return nil, keys, flags, fmt.Errorf("typed: %w: this program can't read the snapshot: %w; "+
			"keep the data, and run a release that can", raft.ErrFormat, err)
	case check:
		var events []feedEvents
		// Collect the backup's events, to check that other members can decode them. None are loaded if the state's
		// CheckBackup method ran instead of Restore.
		if _, checksItself := state.(fsm.BackupChecker); !checksItself {
			events = m.app.eventsOf(state)
		}
		return nil, keys, flags, m.others.checkBackup(flags, encoded.Bytes(), events)
	}
	m.app.state.makeMaps(state)
	return state, keys, flags, nil
}

func readHead(r *bufio.Reader) (flags byte, keys keyStore, err error) {
	const n = len(snapshotMagic)
	var head [n + 2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil || string(head[:n]) != snapshotMagic {
		return 0, keys, errors.New("it was not written by package typed")
	}
	if err := checkFormat(head[n], head[n+1]&^(flagStaged|flagHeld|flagInFile|flagExpiry)); err != nil {
		return 0, keys, err
	}
	if head[n+1]&flagInFile == 0 {
		keys, err = readKeyStore(r, head[n+1])
	}
	return head[n+1], keys, err
}

func (m snapshots) decodeState(r io.Reader, flags byte, state any) error {
	if (flags&flagOwnCodec != 0) != (m.app.codec != nil) {
		return errOtherCodec
	}
	if err := m.app.state.unfit; err != nil {
		return fmt.Errorf("it is from before the state had its own method Snapshot, and %w", err)
	}
	err := m.app.state.decode(r, state)
	if err != nil {
		// Read to the end, so that the snapshot's checksum is verified. A mismatch shows that the data is corrupt,
		// rather than in an unknown format.
		_, _ = io.Copy(io.Discard, r)
	}
	return err
}

// watchedReader records read errors, to distinguish them from format errors.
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

// stateReader is a snapshot reader that is positioned at the start of the state.
type stateReader struct {
	fsm.SnapshotReader
	rest io.Reader
}

func (r stateReader) Read(p []byte) (int, error) { return r.rest.Read(p) }

// Files returns the names of the files that the user's code has attached to the snapshot. It hides format.TypedFile,
// which belongs to this library.
func (r stateReader) Files() []string {
	return slices.DeleteFunc(r.SnapshotReader.Files(), func(name string) bool { return name == format.TypedFile })
}
