package raft

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// machine is the program's [FSM] as an [fsm.StateMachine].
type machine struct {
	fsm      FSM
	maxBatch int
	stored   func(jraft.Configuration) Log
	changed  atomic.Bool // since the start

	loaded   bool // NewRaft has dealt with the snapshot that the member restores first
	restored bool // the next configuration is that of a snapshot
	members  jraft.Configuration
}

func (m *machine) Apply(e jraft.Entry) any {
	m.changed.Store(true)
	if l := unpackCommand(&e); l.Type == LogCommand {
		return m.fsm.Apply(l)
	}
	return nil
}

// OnConfiguration passes on the configurations that are stored as [LogConfiguration].
func (m *machine) OnConfiguration(c jraft.Configuration) {
	if store, ok := m.fsm.(ConfigurationStore); m.advance(c) && ok {
		m.changed.Store(true)
		store.StoreConfiguration(uint64(c.Index), theirConfiguration(c))
	}
}

// advance notes a configuration, and reports whether an entry has changed the servers.
func (m *machine) advance(c jraft.Configuration) bool {
	changed := !m.restored && !sameServers(m.members, c)
	m.members, m.restored = c, false
	return changed
}

func (m *machine) Snapshot() (fsm.Saver, error) {
	s, err := m.fsm.Snapshot()
	return saver{s}, err
}

func (m *machine) Restore(r fsm.SnapshotReader) error {
	m.restored = true
	if m.loaded {
		m.loaded = false
		return nil
	}
	m.changed.Store(true)
	content := io.NopCloser(r) // a backup
	if wrapper, ok := r.(interface{ Unwrap() snapshot.Reader }); ok {
		r = wrapper.Unwrap()
	}
	if own, ok := r.(snapshotReader); ok {
		content = own.ReadCloser
	}
	return m.fsm.Restore(wrappedContent{content})
}

// wrappedContent is a [ReadCloserWrapper]: some state machines need the reader of their own store.
type wrappedContent struct{ io.ReadCloser }

func (w wrappedContent) WrappedReadCloser() io.ReadCloser { return w.ReadCloser }

type saver struct{ FSMSnapshot }

// Save hands Persist the very sink of the program's store, whose type it may know, and closes that
// before the state is released.
func (s saver) Save(_ context.Context, to fsm.SnapshotWriter) error {
	w := to.(*snapshotWriter)
	if err := s.Persist(w.sink); err != nil {
		return err
	}
	return w.close()
}

// batchMachine is the machine for a [BatchingFSM].
type batchMachine struct {
	*machine
	batcher BatchingFSM
}

func (m batchMachine) ApplyBatch(b *fsm.Batch) error {
	m.changed.Store(true)
	logs, places := make([]*Log, 0, len(b.Entries)), make([]int, 0, len(b.Entries))
	for i := range b.Entries {
		if l := unpackCommand(&b.Entries[i]); l.Type == LogCommand {
			logs, places = append(logs, l), append(places, i)
		}
	}
	for batch := range slices.Chunk(logs, m.maxBatch) {
		results := m.batcher.ApplyBatch(batch)
		if len(results) != len(batch) {
			return fmt.Errorf("ApplyBatch returned %d results for %d entries", len(results), len(batch))
		}
		for i, result := range results {
			b.SetResult(places[i], result)
		}
		places = places[len(batch):]
	}
	return nil
}

// OnConfiguration passes a configuration on as a batch of its own.
func (m batchMachine) OnConfiguration(c jraft.Configuration) {
	if m.advance(c) {
		m.changed.Store(true)
		l := m.stored(c)
		m.batcher.ApplyBatch([]*Log{{
			Index: uint64(c.Index), Term: l.Term, AppendedAt: l.AppendedAt,
			Type: LogConfiguration, Data: EncodeConfiguration(theirConfiguration(c)),
		}})
	}
}
