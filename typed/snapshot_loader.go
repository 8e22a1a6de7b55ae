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
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/schema"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// loader decodes snapshots, backups and checkpoints into new states. It has no access to the member's state.
type loader struct {
	app *registry
	// disk is nil for a state in memory.
	disk *btree.Disk
	gate *schema.Gate
	// group is the gate's group at the loader's creation. The applier may configure the gate while a backup loads.
	group *schema.Group
}

// loadedState is a decoded snapshot that has not yet replaced the store's state. Pass it to [machine.install] or to
// [loader.discard].
type loadedState struct {
	store.Snapshot
	// begun is when loading began.
	begun time.Time
	// release lets checkpoints delete the state's Maps from the disk. It may be nil.
	release func()
}

// load decodes a snapshot, and builds its indexes.
func (m loader) load(r fsm.SnapshotReader) (loaded *loadedState, err error) {
	l := m.newLoadedState()
	// Use defer, because a load in the background may panic without stopping the member.
	defer func() {
		if loaded == nil {
			m.discard(l)
		}
	}()
	failure := m.disk.Guard(func() {
		err = m.read(r, &l.Snapshot, false)
		if err == nil {
			m.app.state.FinishLoading(l.State, m.group.LocalTimes)
		}
	})
	if err := cmp.Or(failure, err); err != nil {
		return nil, err
	}
	return l, nil
}

func (m loader) newLoadedState() *loadedState {
	l := &loadedState{Snapshot: store.Snapshot{State: m.app.state.Zero()}, begun: time.Now()}
	if m.disk != nil {
		l.release = m.disk.Hold()
	}
	return l
}

// discard frees the room that l takes on the disk.
func (m loader) discard(l *loadedState) {
	if m.disk == nil {
		return
	}
	defer l.release()
	saved, unsaved := m.app.state.Trees(l.State)
	// An error has already stopped the member.
	_ = m.disk.Guard(func() { m.disk.Drop(slices.Concat(saved, unsaved)) })
}

// CheckBackup returns an error unless this program and the others can restore a backup.
func (m loader) CheckBackup(r fsm.SnapshotReader) (err error) {
	l := m.newLoadedState()
	defer m.discard(l)
	failure := m.disk.Guard(func() { err = m.read(r, &l.Snapshot, true) })
	err = cmp.Or(failure, err)
	if err == nil && l.Head.Staged {
		err = errors.New("typed: the backup is of a group whose restore was unfinished, and has no data")
	}
	return err
}

// read decodes a snapshot into s, whose state is zero. If check is set, it verifies that all members could restore the
// snapshot, and the state must not be used.
func (m loader) read(r fsm.SnapshotReader, s *store.Snapshot, check bool) error {
	state := s.State
	stream := &watchedReader{Reader: r}
	rest := bufio.NewReader(stream)
	err := readHead(rest, s)
	// Backups from snapshot.HoldExport have only a header here. The actual snapshot is in an attached file.
	if err == nil && s.Head.InFile {
		var file io.ReadCloser
		if file, err = r.OpenFile(format.TypedFile); err != nil {
			return fmt.Errorf("typed: read a held backup: %w", err)
		}
		defer file.Close()
		stream.Reader, rest = file, bufio.NewReader(stream)
		held := s.Head.Held
		err = readHead(rest, s)
		if err == nil && s.Head.InFile {
			err = fmt.Errorf("its file %s has no state", format.TypedFile)
		}
		s.Head.Held = s.Head.Held || held
	}
	// encoded gets a copy of the state's bytes, if needed to check that other releases can decode them.
	var encoded bytes.Buffer
	switch {
	case err != nil:
	case !s.Head.OwnSnapshot && check && m.group.Others.Exist() && m.disk == nil:
		err = m.decodeState(io.TeeReader(rest, &encoded), s)
	case !s.Head.OwnSnapshot:
		err = m.decodeState(rest, s)
	case !m.app.state.SavesItself():
		err = errors.New("it was written by a state with its own method Snapshot")
	default:
		m.app.state.MakeMaps(state)
		restore := state.(statetype.Restorer).Restore
		if checker, ok := state.(fsm.BackupChecker); ok && check {
			restore = checker.CheckBackup
		}
		if err := restore(stateReader{r, rest}); err != nil {
			return err
		}
	}
	if _, checksItself := state.(fsm.BackupChecker); check && err == nil && !checksItself {
		err = m.app.state.TryRebuild(state)
	}
	switch {
	case stream.err != nil:
		return stream.err
	case err != nil:
		return fmt.Errorf("typed: %w: this program can't read the snapshot: %w; "+
			"keep the data, and run a release that can", raft.ErrFormat, err)
	case check:
		var events []schema.FeedEvents
		// Collect the backup's events, to check that other members can decode them. None are loaded if the state's
		// CheckBackup method ran instead of Restore.
		if _, checksItself := state.(fsm.BackupChecker); !checksItself {
			events = m.app.eventsOf(state)
		}
		saved := statetype.Encoded{Draft: pack.Finished(encoded.Bytes())}
		if m.disk != nil {
			// The bytes might not fit into memory, so produce them again.
			saved, err = m.app.state.Draft(state, pack.OmitZero)
		}
		if err != nil {
			return err
		}
		return m.group.Others.CheckBackup(s.Head, saved.Draft, events)
	}
	m.app.state.MakeMaps(state)
	return nil
}

// readHead reads all that precedes the state in a snapshot.
func readHead(r *bufio.Reader, s *store.Snapshot) (err error) {
	if s.Head, err = wire.ReadSnapshotHead(r); err == nil && !s.Head.InFile {
		s.Keys, err = keytable.Read(r, s.Head.Expiry)
	}
	return err
}

// readCheckpoint decodes the last checkpoint of the disk. Call it inside m.disk.Guard.
func (m loader) readCheckpoint() (*loadedState, error) {
	l, r := &loadedState{begun: time.Now()}, bufio.NewReader(m.disk.Stream())
	l.State = m.app.state.Zero()
	if err := readHead(r, &l.Snapshot); err != nil {
		return nil, err
	}
	if err := m.app.state.DecodeCheckpoint(m.disk, r, l.State); err != nil {
		return nil, err
	}
	m.app.state.MakeMaps(l.State)
	m.app.state.FinishLoading(l.State, false)
	return l, nil
}

func (m loader) decodeState(r io.Reader, s *store.Snapshot) error {
	if s.Head.OwnCodec != (m.app.codec != nil) {
		return wire.ErrOtherCodec
	}
	err := m.app.state.Decode(m.disk, r, s.State)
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
