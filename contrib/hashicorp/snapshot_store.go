//go:build go1.27

package raft

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

var errOnlyStream = fmt.Errorf("%w: snapshots of hashicorp/raft have neither files nor sessions",
	errors.ErrUnsupported)

// snapshotStore implements [snapshot.Store] on the program's [SnapshotStore]. It exposes only the newest snapshot. The
// program's store verifies the snapshots, and decides how many to keep.
//
// If the FSM persists its own state, the program's store may save no snapshots at all. This package calls such a store
// "live". List and Open of a live store return the FSM's current state, which may be newer than the last snapshot
// taken. A snapshot received from the leader stays in a live store, under the ID of its SnapshotSink, only until
// FSM.Restore has loaded it.
type snapshotStore struct {
	store     SnapshotStore
	stable    StableStore
	trans     Transport
	owner     snapshot.Options
	transfers transfers
	state     *machine
	// lastRestore is the index of the newest log entry that Raft.Restore has appended. It points to
	// logStore.lastRestore.
	lastRestore *atomic.Uint64
	// live is true if the program's SnapshotStore saves no snapshots, and serves the FSM's current state instead. That
	// is detected only when a snapshot is opened.
	live atomic.Bool
	// reportRead is the function through which the node counts the bytes that are read of the newest backup. It is nil
	// before the first backup.
	reportRead atomic.Pointer[func(bytes int) error]

	mu       sync.Mutex
	newest   jraft.SnapshotMeta
	newestID string
	// outdated forces the next snapshot to be taken, even if no entry has been applied since the previous snapshot.
	outdated bool
	// taken is the log index at which this member most recently started to snapshot its own state.
	taken jraft.Index
	// partial identifies the snapshot that is still being written. It must not be read, although some SnapshotStores
	// already list it.
	partial jraft.LogID
}

// snapshotNote is the part of jraft's snapshot metadata that does not fit into hashicorp/raft's [SnapshotMeta]. It is
// saved separately, in the [StableStore]. It is optional: a snapshot can safely be loaded with its SnapshotMeta alone.
type snapshotNote struct {
	Term          jraft.Term  `json:"term"`
	Index         jraft.Index `json:"index"`
	Time          time.Time   `json:"time"`
	Configuration []byte      `json:"configuration"`
	// Configured is the log index of the entry that Configuration comes from.
	Configured jraft.Index `json:"configured"`
}

func noteOf(m jraft.SnapshotMeta) snapshotNote {
	return snapshotNote{
		m.Last.Term, m.Last.Index, m.Time, jraft.EncodeConfiguration(m.Configuration),
		m.Configuration.Index,
	}
}

func lastOf(m *SnapshotMeta) jraft.LogID {
	return jraft.LogID{Term: jraft.Term(m.Term), Index: jraft.Index(m.Index)}
}

// ourMeta converts a snapshot's metadata from hashicorp/raft's type to jraft's. rawNotes is a JSON list of the
// additional metadata that jraft saves for recent snapshots. If an element matches this snapshot, it supplies the time
// and the full configuration.
func ourMeta(m *SnapshotMeta, rawNotes []byte) (meta jraft.SnapshotMeta, err error) {
	if m.Version != SnapshotVersionMax {
		return meta, fmt.Errorf("%w: it has version %d; take a snapshot with hashicorp/raft 1.x first",
			jraft.ErrFormat, m.Version)
	}
	meta = jraft.SnapshotMeta{Last: lastOf(m), State: jraft.Index(m.Index), Bytes: m.Size}
	index := min(max(m.ConfigurationIndex, 1), m.Index)
	if meta.Configuration, err = ourConfiguration(index, m.Configuration); err != nil {
		return meta, err
	}
	var notes []snapshotNote
	// Ignore the error: this additional metadata is optional, and rawNotes may be empty.
	_ = json.Unmarshal(rawNotes, &notes)
	for _, n := range notes {
		c, err := jraft.DecodeConfiguration(jraft.Index(index), n.Configuration)
		// RecoverCluster writes a snapshot with configuration index 1. That snapshot may end at the same entry as one
		// from before the recovery, and must not inherit the metadata that was saved for the older snapshot.
		recovered := index == 1
		if err == nil && !recovered && n.Term == meta.Last.Term && n.Index == meta.Last.Index &&
			sameServers(c, meta.Configuration) {
			meta.Time, meta.Configuration = n.Time, c
		}
	}
	return meta, nil
}

// load restores the newest usable snapshot. If the newest snapshot can't be loaded, it tries older ones, but only if
// the log, which ends at lastIndex, reaches at least as far as the newest. Otherwise this member would lose entries
// that it has acknowledged.
func (s *snapshotStore) load(lastIndex uint64, restore func(id string) error) error {
	all, listErr := s.store.List()
	notes, err := optional(s.stable.Get([]byte(keySnapshots)))
	if err := errors.Join(listErr, err); err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	var errs []error
	for _, m := range all {
		if max(m.Index, lastIndex) < all[0].Index {
			break
		}
		meta, err := ourMeta(m, notes)
		if err == nil {
			err = restore(m.ID)
		}
		if err == nil {
			s.newest, s.newestID = meta, m.ID
			return nil
		}
		s.owner.Logger.Error("raft: a snapshot can't be used; check the disk", "id", m.ID, "error", err)
		errs = append(errs, fmt.Errorf("load snapshot %s: %w", m.ID, err))
	}
	return errors.Join(errs...)
}

func (s *snapshotStore) current() jraft.SnapshotMeta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

func (s *snapshotStore) currentID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newestID
}

func (s *snapshotStore) lastTaken() jraft.Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken
}

func (s *snapshotStore) setPartial(last jraft.LogID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = last
}

func (s *snapshotStore) setOutdated(outdated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = outdated
}

func (s *snapshotStore) Newest() (jraft.SnapshotMeta, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outdated {
		return jraft.SnapshotMeta{}, false
	}
	return s.newest, s.newest.Last.Index > 0
}

func (s *snapshotStore) All() []jraft.SnapshotMeta {
	if meta, ok := s.Newest(); ok {
		return []jraft.SnapshotMeta{meta}
	}
	return nil
}

// listedFrom returns the newest snapshot that the program's store lists, or nil if there is none at index or later.
func (s *snapshotStore) listedFrom(index uint64) (*SnapshotMeta, error) {
	all, err := s.store.List()
	if err != nil || len(all) == 0 || all[0].Index < index {
		return nil, err
	}
	return new(*all[0]), nil
}

// showsLiveStore compares what List and Open have returned for a snapshot. A live store learns the size only in Open.
func showsLiveStore(listed, opened *SnapshotMeta) bool { return listed.Size == 0 && opened.Size > 0 }

// open opens the requested snapshot. If the store no longer has it, open may return a newer one. Snapshots are matched
// by the term and index of their last entry, because some stores change a snapshot's ID.
func (s *snapshotStore) open(want jraft.SnapshotMeta) (*SnapshotMeta, io.ReadCloser, error) {
	all, err := s.store.List()
	if err != nil || len(all) == 0 {
		return nil, nil, cmp.Or(err, fmt.Errorf("%w: %v", snapshot.ErrGone, want.Last))
	}
	exact := slices.IndexFunc(all, func(m *SnapshotMeta) bool { return lastOf(m) == want.Last })
	listed := *all[max(exact, 0)]
	m, content, err := s.store.Open(listed.ID)
	if err != nil {
		return nil, nil, err
	}
	if showsLiveStore(&listed, m) {
		s.live.Store(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The store may have returned a newer snapshot than was requested. Reject it if it might end in the middle of the
	// log entries that replicate a backup for Raft.Restore. A follower that installed it would miss the first part of
	// the backup.
	amidRestore := m.Index > uint64(want.Last.Index) && s.lastRestore.Load() > uint64(want.Last.Index)
	if m.Index < uint64(want.State) || lastOf(m) == s.partial || amidRestore {
		_ = content.Close() // a read-only stream loses nothing if Close fails
		return nil, nil, fmt.Errorf("%w: %v; the store has %v", snapshot.ErrGone, want.Last, lastOf(m))
	}
	return m, content, nil
}

func (s *snapshotStore) Open(last jraft.LogID) (snapshot.Reader, error) {
	switch meta := s.current(); {
	case meta.Last != last:
		return nil, fmt.Errorf("%w: %v", snapshot.ErrGone, last)
	// This member did not take the snapshot in this run, but loaded it at startup or received it from the leader. In
	// both cases the FSM has already restored it, so return an empty reader.
	case last.Index != s.lastTaken():
		return snapshotReader{io.NopCloser(io.MultiReader()), meta}, nil
	default:
		_, content, err := s.open(meta)
		if err != nil {
			return nil, err
		}
		return snapshotReader{content, meta}, nil
	}
}

func (*snapshotStore) Verify(jraft.LogID) error    { return nil }
func (*snapshotStore) Collect(time.Duration) error { return nil }

func (s *snapshotStore) Close() error {
	s.transfers.closeAll()
	return nil
}

// Create starts to write a snapshot of the local FSM to the program's SnapshotStore.
func (s *snapshotStore) Create(meta jraft.SnapshotMeta) (snapshot.Writer, error) {
	if ahead := s.state.ahead.Load(); uint64(meta.Last.Index) < ahead {
		return nil, fmt.Errorf("%w: the state machine has the entries up to %d, and the member has not reached that index yet; "+
			"try again later", jraft.ErrBusy, ahead)
	}
	defer metrics.since(time.Now(), "snapshot", "create")
	w, err := s.create(meta)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = meta.Last.Index
	return w, nil
}

// fill creates a snapshot and copies content into it. The returned writer is still open.
func (s *snapshotStore) fill(meta jraft.SnapshotMeta, content io.Reader) (*snapshotWriter, error) {
	w, err := s.create(meta)
	if err == nil {
		if _, err = io.Copy(w, content); err != nil {
			w.Abort()
		}
	}
	return w, err
}

func (s *snapshotStore) create(meta jraft.SnapshotMeta) (*snapshotWriter, error) {
	// Write the snapshot's extra metadata to the StableStore before creating the sink. Afterwards could be too late,
	// because an FSM may close the sink itself, which publishes the snapshot.
	notes, err := json.Marshal([]snapshotNote{noteOf(s.current()), noteOf(meta)})
	if err == nil {
		err = s.stable.Set([]byte(keySnapshots), notes)
	}
	if err != nil {
		return nil, err
	}
	s.setPartial(meta.Last)
	sink, err := s.store.Create(SnapshotVersionMax, uint64(meta.Last.Index), uint64(meta.Last.Term),
		theirConfiguration(meta.Configuration), uint64(meta.Configuration.Index), s.trans)
	if err != nil {
		return nil, err
	}
	return &snapshotWriter{store: s, sink: sink, meta: meta}, nil
}

type snapshotWriter struct {
	store  *snapshotStore
	sink   SnapshotSink
	meta   jraft.SnapshotMeta
	closed bool
	// doubt is an error after which the store may have the snapshot nevertheless. Commit returns it.
	doubt error
}

func (w *snapshotWriter) Write(p []byte) (int, error) { return w.sink.Write(p) }
func (*snapshotWriter) AddFile(_, _ string) error     { return errOnlyStream }
func (*snapshotWriter) AddSessions([]byte) error      { return errOnlyStream }

func (w *snapshotWriter) close() error {
	if w.closed {
		return nil
	}
	w.closed = true
	if err := w.sink.Close(); err != nil {
		return err
	}
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	if w.store.partial == w.meta.Last {
		w.store.partial = jraft.LogID{}
	}
	return nil
}

// settle takes the result of persisting and closing a snapshot, and returns the result for the node.
//
// With a snapshot of a joint configuration, the log may skip to the index of a backup. The node then discards its log if the
// snapshot succeeds, and continues that log if the snapshot fails before Commit. So both answers must agree with what a restart
// would find in the store. If Commit fails, the member stops.
func (w *snapshotWriter) settle(err error) error {
	if !w.meta.Configuration.Joint() {
		return err
	}
	listed, listErr := w.store.listedFrom(uint64(w.meta.Last.Index))
	if listed == nil && listErr == nil {
		return cmp.Or(err, fmt.Errorf("the SnapshotStore does not list the snapshot with the index %d", w.meta.Last.Index))
	}
	w.doubt = errors.Join(err, listErr)
	return nil
}

func (w *snapshotWriter) Commit() (jraft.SnapshotMeta, error) {
	if w.doubt != nil {
		return jraft.SnapshotMeta{}, w.doubt
	}
	if err := w.close(); err != nil {
		return jraft.SnapshotMeta{}, err
	}
	s, id := w.store, w.sink.ID()
	if all, err := s.store.List(); err == nil && len(all) > 0 {
		// This size is only informational. When the snapshot is sent to a follower, its size is taken from
		// SnapshotStore.Open.
		w.meta.Bytes = all[0].Size
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.meta.Last.Index >= s.newest.Last.Index {
		s.newest, s.newestID, s.outdated = w.meta, id, false
	}
	return w.meta, nil
}

func (w *snapshotWriter) Abort() {
	if !w.closed {
		w.closed = true
		// A failed Cancel is harmless: data in a sink that was never closed does not count as a snapshot.
		_ = w.sink.Cancel()
	}
}

type snapshotReader struct {
	io.ReadCloser
	meta jraft.SnapshotMeta
}

// Close reports no error, because the state machine may have closed the content already.
func (r snapshotReader) Close() error {
	_ = r.ReadCloser.Close()
	return nil
}

func (r snapshotReader) Meta() jraft.SnapshotMeta             { return r.meta }
func (snapshotReader) Files() []string                        { return nil }
func (snapshotReader) OpenFile(string) (io.ReadCloser, error) { return nil, fs.ErrNotExist }
func (snapshotReader) Sessions() ([]byte, error)              { return nil, nil }
