//go:build go1.27

package raft

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	jraft "github.com/jraft-go/jraft/raft"
)

// machine adapts the program's [FSM] to [fsm.StateMachine]. It enforces three guarantees of hashicorp/raft that a
// jraft member does not give:
//
//   - An entry is in the LogStore before it is applied.
//   - A received snapshot is restored before the member acknowledges it. The FSM can therefore be ahead of the
//     member's applied index, and entries that it already has are skipped.
//   - A server that was removed applies nothing more, although the leader still sends it entries
//     for a moment.
type machine struct {
	fsm       FSM
	maxBatch  int
	logs      *logStore
	snapshots *snapshotStore
	log       *slog.Logger
	outside   func() bool   // reports whether this server is missing from the newest configuration
	halt      chan struct{} // closed when the node begins to shut down

	heartbeatTimeout func() time.Duration

	// changed is true once anything has been applied to the FSM, or restored into it, since startup.
	changed atomic.Bool
	parked  atomic.Bool // applying is paused until this removed server is added again
	// ahead is the last index that the FSM has reached by restoring a snapshot, or by replaying the log at startup. It
	// may exceed the node's applied index. Entries up to this index are skipped, so that none is applied twice.
	ahead   atomic.Uint64
	current atomic.Uint64 // the last index that the FSM has been given, or is about to be given
	leads   atomic.Uint64 // the term in which this member leads, or 0 if it is not the leader
	led     atomic.Uint64 // the last term in which this member led
	batches atomic.Uint64 // counts the calls of BatchingFSM.ApplyBatch with commands that have returned
	reads   atomic.Uint64 // counts the reads of FSM.Restore
	calls   callTimer

	mu      sync.Mutex // held during calls of the FSM; also guards the next three fields
	applied jraft.Index
	failed  *storedSnapshot // a snapshot whose Restore failed, which leaves the state unknown; usually nil
	trial   trial

	// Only the goroutine that applies entries uses the following fields.
	restored bool // the next call of OnConfiguration is for a restored snapshot
	members  jraft.Configuration
	removed  bool // an applied configuration change has removed this server
}

// abandon aborts a blocked state machine call during shutdown. It panics, because returning would look as if the
// entry had been applied. The member recovers the panic, and is stopping anyway.
func abandon() { panic(ErrRaftShutdown) }

// removedPause is how often a removed server checks whether it has been added again.
const removedPause = 50 * time.Millisecond

// awaitApplicable blocks until the given committed entry may be applied. The entry must be in the LogStore, and this
// server must not have been removed from the group.
func (m *machine) awaitApplicable(id jraft.LogID) {
	// A server that was removed from the group pauses applying until it is added again. As an exception, a former
	// leader still applies the entries of its own last term, because callers are waiting for their results.
	for m.removed && uint64(id.Term) != m.led.Load() && m.outside() {
		m.parked.Store(true)
		select {
		case <-time.After(removedPause):
		case <-m.halt:
			abandon()
		}
	}
	m.parked.Store(false)
	if !m.logs.stored.await(m.halt, func() bool { return m.logs.stored.has(id) }) {
		abandon()
	}
}

// has reports whether the state already includes entry i, so that the entry must be skipped.
func (m *machine) has(i jraft.Index) bool { return uint64(i) <= m.ahead.Load() }

func (m *machine) Apply(e jraft.Entry) any {
	m.awaitApplicable(e.ID())
	m.lockRestored()
	defer m.mu.Unlock()
	if l := m.admit(&e); l != nil {
		defer metrics.since(time.Now(), "fsm", "apply")
		m.calls.begin()
		defer m.calls.end()
		return m.fsm.Apply(l)
	}
	return nil
}

// admit records that e is being applied. It returns the Log to pass to the FSM, or nil if the FSM must not see e.
func (m *machine) admit(e *jraft.Entry) *Log {
	m.changed.Store(true)
	m.current.Store(uint64(e.Index))
	m.applied = e.Index
	if m.has(e.Index) {
		return nil
	}
	if uint64(e.Term) == m.leads.Load() && !e.Time.IsZero() {
		metrics.since(e.Time, "commitTime")
	}
	if l := unpackCommand(e); l.Type == LogCommand {
		return l
	}
	return nil
}

// OnConfiguration passes a committed configuration to the FSM, if the FSM is a ConfigurationStore or a BatchingFSM. It
// skips a configuration that changes no server, or that comes from a snapshot.
func (m *machine) OnConfiguration(c jraft.Configuration) {
	changed := !m.restored && !sameServers(m.members, c)
	_, was := m.members.Peer(m.snapshots.owner.Peer)
	_, is := c.Peer(m.snapshots.owner.Peer)
	m.removed = !is && !m.restored && (was || m.removed)
	m.members, m.restored = c, false
	store, stores := m.fsm.(ConfigurationStore)
	batcher, batches := m.fsm.(BatchingFSM)
	if !changed || (!stores && !batches) || m.has(c.Index) {
		return
	}
	l := m.awaitConfiguration(c)
	m.lockRestored()
	defer m.mu.Unlock()
	m.changed.Store(true)
	m.current.Store(uint64(c.Index))
	m.applied = c.Index
	m.calls.begin()
	defer m.calls.end()
	switch {
	case m.has(c.Index):
	case batches:
		applyBatch(batcher, []*Log{l})
	default:
		defer metrics.since(time.Now(), "fsm", "store_config")
		store.StoreConfiguration(uint64(c.Index), theirConfiguration(c))
	}
}

// awaitConfiguration waits until the committed configuration c has been written to the LogStore, and returns it as a
// hashicorp/raft Log.
func (m *machine) awaitConfiguration(c jraft.Configuration) *Log {
	var e jraft.Entry
	if !m.logs.stored.await(m.halt, func() bool {
		var err error
		if e, err = m.logs.entry(c.Index); err != nil || e.Kind != jraft.EntryConfiguration {
			// The entry is not in the LogStore. Keep waiting, unless an installed snapshot already covers it.
			return m.has(c.Index)
		}
		stored, _ := jraft.DecodeConfiguration(e.Index, e.Data)
		return sameServers(stored, c) || m.has(c.Index)
	}) {
		abandon()
	}
	return &Log{
		Index: uint64(c.Index), Term: uint64(e.Term), AppendedAt: e.Time,
		Type: LogConfiguration, Data: EncodeConfiguration(theirConfiguration(c)),
	}
}

func (m *machine) Snapshot() (fsm.Saver, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, fmt.Errorf("%w: the state machine has yet to restore a snapshot", jraft.ErrBusy)
	}
	begun := time.Now()
	defer metrics.since(begun, "fsm", "snapshot")
	m.calls.begin()
	defer m.calls.end()
	s, err := m.fsm.Snapshot()
	return saver{s, begun}, err
}

type saver struct {
	FSMSnapshot
	begun time.Time
}

// Save writes the snapshot by calling the program's FSMSnapshot.Persist. It passes the SnapshotStore's own sink and not
// a wrapper, because Persist may type-assert the sink. The sink is closed before the FSMSnapshot is released.
func (s saver) Save(_ context.Context, to fsm.SnapshotWriter) error {
	defer metrics.since(s.begun, "snapshot", "takeSnapshot")
	w, begun := to.(*snapshotWriter), time.Now()
	if err := s.Persist(w.sink); err != nil {
		w.Abort()
		return w.settle(err)
	}
	metrics.since(begun, "snapshot", "persist")
	return w.settle(w.close())
}

// forNode returns m as a state machine for the node. The result is an fsm.BatchApplier if the FSM is a BatchingFSM.
func (m *machine) forNode() fsm.StateMachine {
	if batcher, ok := m.fsm.(BatchingFSM); ok {
		return batchMachine{m, batcher}
	}
	return m
}

// ExemptFromThrottle makes the library leave this state machine unthrottled, because hashicorp/raft has no throttle.
func (*machine) ExemptFromThrottle() {}

// batchMachine adapts the program's [BatchingFSM] to fsm.BatchApplier.
type batchMachine struct {
	*machine
	batcher BatchingFSM
}

func (m batchMachine) ApplyBatch(b *fsm.Batch) error {
	m.awaitApplicable(b.Entries[len(b.Entries)-1].ID())
	m.lockRestored()
	defer m.mu.Unlock()
	logs, places := make([]*Log, 0, len(b.Entries)), make([]int, 0, len(b.Entries))
	for i := range b.Entries {
		if l := m.admit(&b.Entries[i]); l != nil {
			logs, places = append(logs, l), append(places, i)
		}
	}
	for batch := range slices.Chunk(logs, m.maxBatch) {
		m.calls.begin()
		results := applyBatch(m.batcher, batch)
		m.calls.end()
		m.batches.Add(1)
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

func applyBatch(to BatchingFSM, logs []*Log) []any {
	defer metrics.since(time.Now(), "fsm", "applyBatch")
	metrics.sample(float32(len(logs)), "fsm", "applyBatchNum")
	return to.ApplyBatch(logs)
}
