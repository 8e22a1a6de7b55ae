package raft

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// database is a state machine that is durable by itself, and is its own live SnapshotStore. List
// and Open give the state as it is now, and Persist writes nothing. A snapshot from elsewhere is
// put aside under an id that only its sink knows, and Restore switches to it.
type database struct {
	mu        sync.Mutex
	meta      SnapshotMeta // of the present state
	items     []string
	aside     map[string]*arrival
	restoring func() // called first in Restore
}

const present = "present"

func onDatabase(m *testMember) {
	d := &database{meta: SnapshotMeta{Version: 1, ID: present}, aside: map[string]*arrival{}}
	m.fsm, m.snaps = d, d
	m.config.NoSnapshotRestoreOnStart, m.config.TrailingLogs = true, 10
}

func (g *testGroup) databasesHave(items ...string) {
	g.Helper()
	settle()
	for _, m := range g.members {
		d := m.fsm.(*database)
		d.mu.Lock()
		has := slices.Clone(d.items)
		d.mu.Unlock()
		require.Equal(g, items, has, "%s on %s", m.ID, g.library)
	}
}

func (d *database) Apply(l *Log) any { return d.ApplyBatch([]*Log{l})[0] }

func (d *database) ApplyBatch(logs []*Log) []any {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range logs {
		if l.Type == LogConfiguration {
			d.meta.Configuration, d.meta.ConfigurationIndex = DecodeConfiguration(l.Data), l.Index
		} else {
			d.items = append(d.items, string(l.Data))
		}
		d.meta.Index, d.meta.Term = l.Index, l.Term
	}
	return make([]any, len(logs))
}

func (d *database) Snapshot() (FSMSnapshot, error) { return d, nil }
func (d *database) Release()                       {}

// Persist only notes the index, which may be that of an entry that Apply does not get.
func (d *database) Persist(sink SnapshotSink) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if m := sink.(*arrival).meta; m.Index > d.meta.Index {
		d.meta.Index, d.meta.Term = m.Index, m.Term
	}
	return nil
}

func (d *database) Restore(r io.ReadCloser) error {
	if d.restoring != nil {
		d.restoring()
	}
	a, ok := r.(ReadCloserWrapper).WrappedReadCloser().(*arrival)
	if !ok {
		return fmt.Errorf("can only switch to a snapshot that was put aside, not to a %T", r)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.meta, d.items = a.meta, nil
	d.meta.ID = present
	return json.Unmarshal(a.Bytes(), &d.items)
}

func (d *database) List() ([]*SnapshotMeta, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.meta.Index == 0 {
		return nil, nil
	}
	return []*SnapshotMeta{new(d.meta)}, nil
}

func (d *database) Open(id string) (*SnapshotMeta, io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if a := d.aside[id]; a != nil {
		return new(a.meta), a, nil
	}
	data, err := json.Marshal(d.items)
	meta := d.meta
	meta.Size = int64(len(data))
	return &meta, io.NopCloser(bytes.NewReader(data)), err
}

func (d *database) Create(
	v SnapshotVersion, index, term uint64, c Configuration, cIndex uint64, _ Transport,
) (SnapshotSink, error) {
	return &arrival{to: d, meta: SnapshotMeta{
		Version: v, ID: present, Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}}, nil
}

// arrival is a sink, and afterwards the snapshot that was put aside.
type arrival struct {
	bytes.Buffer
	to   *database
	meta SnapshotMeta
}

func (a *arrival) ID() string    { return a.meta.ID }
func (a *arrival) Cancel() error { return nil }

func (a *arrival) Close() error {
	a.to.mu.Lock()
	defer a.to.mu.Unlock()
	if a.Len() == 0 {
		return nil
	}
	a.meta.ID = fmt.Sprint("aside-", a.meta.Index)
	a.to.aside[a.meta.ID] = a
	return json.Unmarshal(a.Bytes(), new([]string))
}

func numbered(n int) (items []string) {
	for i := range n {
		items = append(items, fmt.Sprint(i))
	}
	return items
}

func TestSameDatabaseGetsASnapshot(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = onDatabase
		a, items := g.found(1), numbered(100)
		g.write(a, items[:50]...)
		g.must(a.Snapshot())
		g.write(a, items[50:]...) // the store is now ahead of the snapshot
		b := g.add()
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.databasesHave(items...)
		if g.library == ours {
			require.Zero(g, b.node().Status().Installing.Last)
		}
		for _, l := range []library{ours, theirs, ours} {
			g.write(g.moveTo(l), string(l))
			items = append(items, string(l))
			g.databasesHave(items...)
			require.Equal(g, only(a, b), b.GetConfiguration().Configuration())
		}
	})
}

// What is only put aside is gone after a crash, so the log must still fit the old state.
func TestSameDatabaseRestoresBeforeItsLogChanges(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = onDatabase
		a, b := g.found(1), g.add()
		g.write(a, numbered(50)...)
		g.must(a.Snapshot())
		b.fsm.(*database).restoring = func() {
			time.Sleep(5 * time.Second)
			g.see(b.store.LastIndex())
		}
		g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
		g.write(a, "x")
		settle()
		g.databasesHave(append(numbered(50), "x")...)
		g.seen = g.seen[:1]
	})
}

func TestSameDatabaseIsRestored(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = onDatabase
		a := g.found(3)
		g.write(a, "x")
		snapshot := a.Snapshot()
		g.must(snapshot)
		meta, backup, err := snapshot.Open()
		require.NoError(g, err)
		g.write(a, "y")
		require.Error(g, a.Restore(&SnapshotMeta{Version: 1, Size: 4}, strings.NewReader("junk"), 0))
		g.databasesHave("x", "y")
		require.NoError(g, a.Restore(meta, backup, 0))
		g.write(a, "z")
		g.databasesHave("x", "z")
		g.write(g.moveTo(theirs), "back")
		g.databasesHave("x", "z", "back")
	})
}

// hesitant is a LogStore that is slow with the parts of a restore, and reports them.
type hesitant struct {
	stores
	part func()
}

func (s hesitant) StoreLogs(logs []*Log) error {
	if slices.ContainsFunc(logs, func(l *Log) bool { return len(l.Data) > 1000 }) {
		s.part()
		time.Sleep(100 * time.Millisecond)
	}
	return s.stores.StoreLogs(logs)
}

func TestDatabaseRestartsBetweenThePartsOfARestore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		parts := make(chan struct{}, 1)
		g.prepare = func(m *testMember) {
			onDatabase(m)
			m.logs = func(s stores) stores { return hesitant{s, func() { signal(parts) }} }
		}
		a := g.found(3)
		b, large := g.members[1], strings.Repeat("x", 12<<20)
		backup := `["` + large + `"]`
		restore := async(func() error {
			return a.Restore(&SnapshotMeta{Size: int64(len(backup))}, strings.NewReader(backup), 0)
		})
		<-parts
		between := must(a.node().Apply(g.Context(), []byte("between")))
		for b.AppliedIndex() < uint64(between.Index) {
			time.Sleep(time.Millisecond)
		}
		g.restart(b)
		require.Equal(g, []string{"between"}, b.fsm.(*database).items, "the restore is over too soon")
		g.must(restore)
		settle()
		require.True(g, slices.Equal([]string{large}, b.fsm.(*database).items))
	})
}
