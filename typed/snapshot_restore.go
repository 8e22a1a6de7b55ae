package typed

import (
	"bufio"
	"bytes"
	"cmp"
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

// Restore implements [fsm.StateMachine]. After an error the state is as before.
func (m snapshots) Restore(r fsm.SnapshotReader) error {
	l, err := m.load(r, m.localTimes)
	if err != nil {
		return err
	}
	// Tests without a member may pass a reader that has no metadata.
	var meta raft.SnapshotMeta
	if m.member != nil || m.disk != nil {
		meta = r.Meta()
	}
	m.install(l, meta.Last.Index, meta.Restored)
	return nil
}

// loadedState is a decoded snapshot that has not yet replaced the store's state. Pass it to [snapshots.install] or to
// [snapshots.discard].
type loadedState struct {
	state any
	keys  keyStore
	flags byte
	// begun is when loading began.
	begun time.Time
	// release lets checkpoints delete the state's Maps from the disk. It may be nil.
	release func()
}

// load decodes a snapshot, and builds its indexes. It does not touch the store's state, so commands may run meanwhile.
func (m snapshots) load(r fsm.SnapshotReader, localTimes bool) (loaded *loadedState, err error) {
	l := m.newLoadedState()
	// Use defer, because a load in the background may panic without stopping the member.
	defer func() {
		if loaded == nil {
			m.discard(l)
		}
	}()
	failure := m.disk.Guard(func() {
		l.keys, l.flags, err = m.read(r, l.state, nil)
		if err == nil {
			m.app.state.finishLoading(l.state, localTimes)
		}
	})
	if err := cmp.Or(failure, err); err != nil {
		return nil, err
	}
	return l, nil
}

func (m snapshots) newLoadedState() *loadedState {
	l := &loadedState{state: m.app.state.zero(), begun: time.Now()}
	if m.disk != nil {
		l.release = m.disk.Hold()
	}
	return l
}

// discard frees the room that l takes on the disk.
func (m snapshots) discard(l *loadedState) {
	if m.disk == nil {
		return
	}
	defer l.release()
	saved, unsaved := m.app.state.treesOf(l.state)
	// An error has already stopped the member.
	_ = m.disk.Guard(func() { m.disk.Drop(slices.Concat(saved, unsaved)) })
}

// install makes l the store's state. applied is the index of its last entry, and restored the index at which a backup
// was last restored.
func (m snapshots) install(l *loadedState, applied, restored raft.Index) {
	m.comparer.noteRestore(l.begun)
	m.replace(l.state, l.keys, l.flags, restored)
	m.applied, m.schedule.replaced = applied, true
	if l.release != nil {
		l.release()
	}
}

func (m snapshots) replace(state any, keys keyStore, flags byte, restored raft.Index) {
	if flags&(flagHeld|flagStaged) != 0 {
		m.suspendBackground()
	}
	defer m.notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.keys, m.torn = state, keys, false
	m.staged.Store(flags&flagStaged != 0)
	m.restored = restored
	m.setHeld(flags&flagHeld != 0)
	m.keysChanged()
	m.noteDuplicates()
	m.feedsChanged(m.state)
}

// CheckBackup implements [fsm.BackupChecker]. It restores the backup into a temporary state, and leaves the live state
// unchanged.
func (m snapshots) CheckBackup(r fsm.SnapshotReader) error { return m.checkFor(&m.others, r) }

// checkFor returns an error unless this program and the others can restore a backup. Commands may run meanwhile.
func (m snapshots) checkFor(others *otherPrograms, r fsm.SnapshotReader) (err error) {
	l := m.newLoadedState()
	defer m.discard(l)
	var flags byte
	failure := m.disk.Guard(func() { _, flags, err = m.read(r, l.state, others) })
	err = cmp.Or(failure, err)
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

// read decodes a snapshot into the zero state, and returns its keys and flags. If others is not nil, it verifies that
// all members could restore the snapshot, and the state must not be used.
func (m snapshots) read(r fsm.SnapshotReader, state any, others *otherPrograms) (keyStore, byte, error) {
	check := others != nil
	stream := &watchedReader{Reader: r}
	rest := bufio.NewReader(stream)
	flags, keys, err := readHead(rest)
	// Backups from snapshot.HoldExport have only a header here. The actual snapshot is in an attached file.
	if err == nil && flags&flagInFile != 0 {
		var file io.ReadCloser
		if file, err = r.OpenFile(format.TypedFile); err != nil {
			return keys, flags, fmt.Errorf("typed: read a held backup: %w", err)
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
	// encoded gets a copy of the state's bytes, if needed to check that other releases can decode them.
	var encoded bytes.Buffer
	switch {
	case err != nil:
	case flags&flagOwnSnapshot == 0 && check && len(others.list) > 0 && m.disk == nil:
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
			return keys, flags, err
		}
	}
	if _, checksItself := state.(fsm.BackupChecker); check && err == nil && !checksItself {
		err = m.app.state.tryDerive(state)
	}
	switch {
	case stream.err != nil:
		return keys, flags, stream.err
	case err != nil:
		return keys, flags, fmt.Errorf("typed: %w: this program can't read the snapshot: %w; "+
			"keep the data, and run a release that can", raft.ErrFormat, err)
	case check:
		var events []feedEvents
		// Collect the backup's events, to check that other members can decode them. None are loaded if the state's
		// CheckBackup method ran instead of Restore.
		if _, checksItself := state.(fsm.BackupChecker); !checksItself {
			events = m.app.eventsOf(state)
		}
		saved := encodedState{draft: pack.Finished(encoded.Bytes())}
		if m.disk != nil {
			// The bytes might not fit into memory, so produce them again.
			saved, err = m.app.state.draft(state, pack.OmitZero)
		}
		if err != nil {
			return keys, flags, err
		}
		return keys, flags, others.checkBackup(flags, saved.draft, events)
	}
	m.app.state.makeMaps(state)
	return keys, flags, nil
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
	err := m.app.state.decode(m.disk, r, state)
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
