package catalogue

import (
	"encoding/gob"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// encoded is the simplest style. Snapshot encodes the whole state.
type encoded struct {
	rules
	mu     sync.RWMutex
	counts counts
}

func newEncoded(b bug) *encoded { return &encoded{rules: rules{bug: b}, counts: counts{}} }

func (m *encoded) read() counts {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.counts.all()
}

func (m *encoded) Apply(e raft.Entry) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.apply(m.counts, e)
}

func (m *encoded) Snapshot() (fsm.Saver, error) {
	if m.bug == savesLiveState {
		return m.linesOf(m.read, nil), nil
	}
	return fsm.Bytes(m.encode(m.read())), nil
}

func (m *encoded) Restore(r fsm.SnapshotReader) error {
	saved, err := decode(r)
	m.replace(saved, r.Meta())
	return err
}

func (m *encoded) replace(saved counts, meta raft.SnapshotMeta) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restore(m.counts, saved, meta)
}

func (m *encoded) Digest() (fsm.Saver, error) { return m.digest(m.read()) }

// gobbed clones its map, and its Saver encodes the clone with encoding/gob, which writes a map in random order.
type gobbed struct{ *encoded }

func (m gobbed) Snapshot() (fsm.Saver, error) {
	clone := m.read()
	return &saver{save: func(w fsm.SnapshotWriter) error {
		if m.bug == savesLiveState {
			clone = m.read()
		}
		return gob.NewEncoder(w).Encode(clone)
	}}, nil
}

func (m gobbed) Restore(r fsm.SnapshotReader) error {
	var saved counts
	err := gob.NewDecoder(r).Decode(&saved)
	m.replace(saved, r.Meta())
	return err
}

// readLocked copies nothing. The Savers of its snapshots and digests hold a read lock until Release.
type readLocked struct{ *encoded }

func (m readLocked) Snapshot() (fsm.Saver, error) {
	if m.bug == savesLiveState {
		return m.linesOf(m.read, nil), nil
	}
	m.mu.RLock()
	return m.linesOf(m.counts.all, m.mu.RUnlock), nil
}

func (m readLocked) Digest() (fsm.Saver, error) {
	if m.bug == digestsLocal {
		return m.encoded.Digest()
	}
	return m.Snapshot()
}

// filed saves its state as a file, which Release removes.
type filed struct {
	*encoded
	dir string
}

func (m filed) Snapshot() (fsm.Saver, error) {
	dir, err := os.MkdirTemp(m.dir, "")
	if err != nil {
		return nil, err
	}
	path, clone := filepath.Join(dir, "counts"), m.read()
	return &saver{release: func() { _ = os.RemoveAll(dir) }, save: func(w fsm.SnapshotWriter) error {
		name := "tables/counts"
		switch m.bug {
		case misnamesFile:
			name = "../counts"
		case savesLiveState:
			clone = m.read()
		}
		return errors.Join(os.WriteFile(path, m.encode(clone), 0o600), w.AddFile(name, path))
	}}, nil
}

func (m filed) Restore(r fsm.SnapshotReader) error {
	f, err := r.OpenFile("tables/counts")
	if err != nil {
		return err
	}
	saved, err := decode(f)
	m.replace(saved, r.Meta())
	return errors.Join(err, f.Close())
}

// layered applies batches. While a Saver writes its base, it collects the changes in an overlay. So it can have only one
// Saver at a time.
type layered struct {
	rules
	mu   sync.Mutex
	base counts
	// overlay is nil unless a Saver exists. A count of 0 hides that of the base.
	overlay map[string]int64
}

func (m *layered) get(key string) int64 { return m.all()[key] }

func (m *layered) set(key string, count int64) {
	if m.overlay == nil || m.bug == savesLiveState {
		m.base.set(key, count)
		return
	}
	m.overlay[key] = count
}

func (m *layered) all() counts {
	all := m.base.all()
	for key, count := range m.overlay {
		all.set(key, count)
	}
	return all
}

func (m *layered) read() counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all()
}

func (m *layered) Apply(raft.Entry) any { panic("Apply is called instead of ApplyBatch") }

func (m *layered) ApplyBatch(b *fsm.Batch) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applyBatch(m, b)
	return nil
}

func (m *layered) Snapshot() (fsm.Saver, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.overlay != nil {
		panic("Snapshot is called before the Release of the last Saver")
	}
	m.overlay = map[string]int64{}
	return m.linesOf(m.readFrozen, m.merge), nil
}

func (m *layered) readFrozen() counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.base.all()
}

func (m *layered) merge() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.base, m.overlay = m.all(), nil
}

func (m *layered) Restore(r fsm.SnapshotReader) error {
	saved, err := decode(r)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restore(m, saved, r.Meta())
	return err
}

// actor has no lock. A goroutine owns its state, and pauses from Snapshot until Release.
type actor struct {
	rules
	requests chan func(counts)
}

func newActor(b bug) *actor {
	m := &actor{rules: rules{bug: b}, requests: make(chan func(counts))}
	go func() {
		state := counts{}
		for request := range m.requests {
			request(state)
		}
	}()
	return m
}

func (m *actor) do(request func(counts)) {
	done := make(chan struct{})
	m.requests <- func(state counts) {
		defer close(done)
		request(state)
	}
	<-done
}

func (m *actor) read() (all counts) {
	m.do(func(state counts) { all = state.all() })
	return all
}

func (m *actor) Apply(e raft.Entry) (result any) {
	m.do(func(state counts) { result = m.apply(state, e) })
	return result
}

func (m *actor) Snapshot() (fsm.Saver, error) {
	if m.bug == savesLiveState {
		return m.linesOf(m.read, nil), nil
	}
	lent, released := make(chan counts), make(chan struct{})
	m.requests <- func(state counts) {
		lent <- state
		<-released
	}
	return m.linesOf((<-lent).all, func() { close(released) }), nil
}

func (m *actor) Restore(r fsm.SnapshotReader) error {
	saved, err := decode(r)
	m.do(func(state counts) { m.restore(state, saved, r.Meta()) })
	return err
}

func (m *actor) Close() error {
	close(m.requests)
	return nil
}

// expiring forgets a count half a second after its last change. It deletes an expired count only when its key is written
// again, or in Restore.
type expiring struct {
	rules
	mu    sync.Mutex
	items map[string]item
}

type item struct {
	Count int64
	Until time.Time
}

func (m *expiring) get(key string) int64 { return m.all()[key] }

func (m *expiring) set(key string, count int64) {
	m.items[key] = item{count, m.now.Add(time.Second / 2)}
}

func (m *expiring) all() counts {
	all := counts{}
	for key, item := range m.items {
		if item.Until.After(m.now) {
			all.set(key, item.Count)
		}
	}
	return all
}

// read includes the expired counts, as a test does that passes the state machine's map to WithState.
func (m *expiring) read() counts {
	all := counts{}
	for key, item := range m.clone() {
		all[key] = item.Count
	}
	return all
}

func (m *expiring) clone() map[string]item {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.items)
}

func (m *expiring) Apply(e raft.Entry) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.apply(m, e)
}

func (m *expiring) Snapshot() (fsm.Saver, error) {
	clone := m.clone()
	return &saver{save: func(w fsm.SnapshotWriter) error {
		if m.bug == savesLiveState {
			clone = m.clone()
		}
		return json.NewEncoder(w).Encode(clone)
	}}, nil
}

func (m *expiring) Restore(r fsm.SnapshotReader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(r.Meta().Last.Index, r.Meta().Time)
	if m.bug != keepsOldState {
		clear(m.items)
	}
	err := json.NewDecoder(r).Decode(&m.items)
	maps.DeleteFunc(m.items, func(_ string, i item) bool { return !i.Until.After(m.now) })
	return err
}
