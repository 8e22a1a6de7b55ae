package raft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

var errOnlyStream = fmt.Errorf("%w: snapshots of hashicorp/raft have neither files nor sessions",
	errors.ErrUnsupported)

// snapshotStore is a [snapshot.Store] on the program's [SnapshotStore]. It shows only the newest
// snapshot: the program's store decides how many it keeps, and verifies them.
type snapshotStore struct {
	store     SnapshotStore
	stable    StableStore
	trans     Transport
	owner     snapshot.Options
	transfers transfers

	mu       sync.Mutex
	newest   jraft.SnapshotMeta
	outdated bool // the next snapshot is wanted even if nothing was applied since the newest
	restored bool // the state machine has the newest one, and the member has yet to open it
}

// snapshotNote is what [SnapshotMeta] has no place for. It is kept in the [StableStore]. A snapshot
// without its note is read as hashicorp/raft reads it, which is safe.
type snapshotNote struct {
	Term          jraft.Term  `json:"term"`
	Index         jraft.Index `json:"index"`
	Time          time.Time   `json:"time"`
	Configuration []byte      `json:"configuration"`
}

func noteOf(m jraft.SnapshotMeta) snapshotNote {
	return snapshotNote{m.Last.Term, m.Last.Index, m.Time, jraft.EncodeConfiguration(m.Configuration)}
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
			s.newest, s.restored = meta, true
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

// open finds a snapshot by its last entry, because stores may rename theirs.
func (s *snapshotStore) open(last jraft.LogID) (*SnapshotMeta, io.ReadCloser, error) {
	all, err := s.store.List()
	if err != nil {
		return nil, nil, err
	}
	for _, m := range all {
		if lastOf(m) == last {
			return s.store.Open(m.ID)
		}
	}
	return nil, nil, fmt.Errorf("%w: %v", snapshot.ErrGone, last)
}

func (s *snapshotStore) Open(last jraft.LogID) (snapshot.Reader, error) {
	s.mu.Lock()
	meta, restored := s.newest, s.restored
	s.restored = false
	s.mu.Unlock()
	switch {
	case meta.Last != last:
		return nil, fmt.Errorf("%w: %v", snapshot.ErrGone, last)
	case restored:
		return snapshotReader{io.NopCloser(io.MultiReader()), meta}, nil
	}
	_, content, err := s.open(last)
	if err != nil {
		return nil, err
	}
	return snapshotReader{content, meta}, nil
}

func (*snapshotStore) Verify(jraft.LogID) error    { return nil }
func (*snapshotStore) Collect(time.Duration) error { return nil }

func (s *snapshotStore) Close() error {
	s.transfers.closeAll()
	return nil
}

func (s *snapshotStore) Create(meta jraft.SnapshotMeta) (snapshot.Writer, error) {
	// The note comes first, because a state machine may publish the snapshot by closing the sink.
	notes, err := json.Marshal([]snapshotNote{noteOf(s.current()), noteOf(meta)})
	if err == nil {
		err = s.stable.Set([]byte(keySnapshots), notes)
	}
	if err != nil {
		return nil, err
	}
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
	return w.sink.Close()
}

func (w *snapshotWriter) Commit() (jraft.SnapshotMeta, error) {
	if err := w.close(); err != nil {
		return jraft.SnapshotMeta{}, err
	}
	s := w.store
	if all, err := s.store.List(); err == nil && len(all) > 0 {
		w.meta.Bytes = all[0].Size // only for reports: a transfer asks again
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.meta.Last.Index >= s.newest.Last.Index {
		s.newest, s.outdated = w.meta, false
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
