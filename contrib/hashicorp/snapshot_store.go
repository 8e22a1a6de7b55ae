//go:build go1.26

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

// snapshotStore is a [snapshot.Store] on the program's [SnapshotStore]. It shows only the newest
// snapshot: the program's store decides how many it keeps, and verifies them.
//
// A store need not keep copies. A live one belongs to a state machine that is durable by itself:
// List and Open give the state as it is now, which is ahead of the newest snapshot. It puts a
// received snapshot aside under the id of its sink, and has it for good only after FSM.Restore.
type snapshotStore struct {
	store       SnapshotStore
	stable      StableStore
	trans       Transport
	owner       snapshot.Options
	transfers   transfers
	state       *machine
	lastRestore *atomic.Uint64 // see [logStore]
	live        atomic.Bool    // the store is known to be a live one

	mu       sync.Mutex
	newest   jraft.SnapshotMeta
	newestID string
	outdated bool        // the next snapshot is wanted even if nothing was applied since the newest
	taken    jraft.Index // the end of the last one that this member has begun to take
	partial  jraft.LogID // that of a sink which was not closed; some stores list it all the same
}

// snapshotNote is what [SnapshotMeta] has no place for. It is kept in the [StableStore]. A snapshot
// without its note is read as hashicorp/raft reads it, which is safe.
type snapshotNote struct {
	Term          jraft.Term  `json:"term"`
	Index         jraft.Index `json:"index"`
	Time          time.Time   `json:"time"`
	Configuration []byte      `json:"configuration"`
	Configured    jraft.Index `json:"configured"` // the index of the configuration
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

// ourMeta translates the description of a snapshot, and adds what its note says.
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
	_ = json.Unmarshal(rawNotes, &notes) // there may be none
	for _, n := range notes {
		c, err := jraft.DecodeConfiguration(jraft.Index(index), n.Configuration)
		recovered := index == 1 // by RecoverCluster, whose snapshot may end with the same entry
		if err == nil && !recovered && n.Term == meta.Last.Term && n.Index == meta.Last.Index &&
			sameServers(c, meta.Configuration) {
			meta.Time, meta.Configuration = n.Time, c
		}
	}
	return meta, nil
}

// load restores the newest usable snapshot. An older one does only if the log, which ends with
// lastIndex, makes up for it: this member must not forget what it has acknowledged.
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

// open returns the state of a snapshot, or a later one if the store has only that. It goes by the
// last entry, because stores may rename their snapshots.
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
	if listed.Size == 0 && m.Size > 0 {
		s.live.Store(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A later state may lie between the parts of a restore, of which it would have none.
	amidRestore := m.Index > uint64(want.Last.Index) && s.lastRestore.Load() > uint64(want.Last.Index)
	if m.Index < uint64(want.State) || lastOf(m) == s.partial || amidRestore {
		_ = content.Close() // it was not read
		return nil, nil, fmt.Errorf("%w: %v; the store has %v", snapshot.ErrGone, want.Last, lastOf(m))
	}
	return m, content, nil
}

func (s *snapshotStore) Open(last jraft.LogID) (snapshot.Reader, error) {
	switch meta := s.current(); {
	case meta.Last != last:
		return nil, fmt.Errorf("%w: %v", snapshot.ErrGone, last)
	case last.Index != s.lastTaken(): // the state machine has it already: see [machine]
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

// Create begins a snapshot of this member's own state.
func (s *snapshotStore) Create(meta jraft.SnapshotMeta) (snapshot.Writer, error) {
	if ahead := s.state.ahead.Load(); uint64(meta.Last.Index) < ahead {
		return nil, fmt.Errorf("%w: the state machine has the entries up to %d, and the member has yet "+
			"to get there; try again later", jraft.ErrBusy, ahead)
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

// fill returns a writer that has the content, and is still open.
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
	// The note comes first, because a state machine may publish the snapshot by closing the sink.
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

func (w *snapshotWriter) Commit() (jraft.SnapshotMeta, error) {
	if err := w.close(); err != nil {
		return jraft.SnapshotMeta{}, err
	}
	s, id := w.store, w.sink.ID()
	if all, err := s.store.List(); err == nil && len(all) > 0 {
		w.meta.Bytes = all[0].Size // only for reports: a transfer asks again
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
		_ = w.sink.Cancel() // what it leaves is not a snapshot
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
