package rafttest

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// observer wraps the user's state machine on one member. It forwards all calls, and records the applied commands, their
// results and the configurations for later checks.
type observer struct {
	id      raft.PeerID
	machine fsm.StateMachine
	journal *journal
	log     logmanager.Store
	// durable is true if the member keeps its state across restarts.
	durable bool
	// semaphore is taken while a method of the user's state machine runs. It is not a mutex, because virtual time
	// stands still while a goroutine waits for a mutex.
	semaphore chan struct{}
	// call describes the method of the user's state machine that is running now, or is nil. It is used to report a
	// hang.
	call atomic.Pointer[call]
}

type call struct {
	what  string
	begun time.Time
}

func newObserver(m *member) *observer {
	machine := m.openMachine()
	if t, ok := machine.(typedMachine); ok {
		t.TypedOnQuery(m.group.queries.add)
	}
	if inner := typedWithin(machine); inner != nil {
		inner.(typedMachine).TypedOnPanic(func(cmd []byte, value string, stack []byte) {
			m.group.panics.add(panicNote(inner, cmd, value, stack))
		})
	}
	return &observer{id: m.id, machine: machine, journal: &m.group.journal, log: m.log,
		semaphore: make(chan struct{}, 1), durable: m.group.databases != nil}
}

// wrapped returns o as a state machine that implements BatchApplier, BackupChecker and Digester exactly if the user's
// state machine does. The result implements [fsm.Durable] only with [NewDurable], because other members restart with an
// empty state machine.
func (o *observer) wrapped() fsm.StateMachine {
	if o.durable {
		return o.wrappedDurable()
	}
	batcher, batches := o.machine.(fsm.BatchApplier)
	checker, checks := o.machine.(fsm.BackupChecker)
	digester, digests := o.machine.(fsm.Digester)
	b, c, d := batchObserver{o, batcher}, checkObserver{o, checker}, digestObserver{o, digester}
	switch [3]bool{batches, checks, digests} {
	case [3]bool{true, true, true}:
		return struct {
			batchObserver
			checkObserver
			digestObserver
		}{b, c, d}
	case [3]bool{true, true, false}:
		return struct {
			batchObserver
			checkObserver
		}{b, c}
	case [3]bool{true, false, true}:
		return struct {
			batchObserver
			digestObserver
		}{b, d}
	case [3]bool{true, false, false}:
		return b
	case [3]bool{false, true, true}:
		return struct {
			*observer
			checkObserver
			digestObserver
		}{o, c, d}
	case [3]bool{false, true, false}:
		return struct {
			*observer
			checkObserver
		}{o, c}
	case [3]bool{false, false, true}:
		return struct {
			*observer
			digestObserver
		}{o, d}
	}
	return o
}

// Unwrap returns the user's state machine. Package typed calls it to see through this wrapper.
func (o *observer) Unwrap() fsm.StateMachine { return o.machine }

// digestObserver forwards Digest to a user's state machine that implements [fsm.Digester].
type digestObserver struct {
	o        *observer
	digester fsm.Digester
}

func (d digestObserver) Digest() (fsm.Saver, error) {
	defer d.o.enter("Digest")()
	return d.digester.Digest()
}

// checkObserver forwards CheckBackup to a user's state machine that implements [fsm.BackupChecker].
type checkObserver struct {
	o       *observer
	checker fsm.BackupChecker
}

func (c checkObserver) CheckBackup(r fsm.SnapshotReader) error {
	defer c.o.enter("CheckBackup")()
	return c.checker.CheckBackup(r)
}

// enter locks the user's state machine, and records which method is about to run, so that a hang can be reported. Call
// the returned function after the method to unlock it.
func (o *observer) enter(format string, args ...any) (leave func()) {
	o.semaphore <- struct{}{}
	watchdog.calls.Add(1)
	o.call.Store(&call{fmt.Sprintf(format, args...), time.Now()})
	return func() {
		o.call.Store(nil)
		<-o.semaphore
	}
}

func (o *observer) Apply(e raft.Entry) any {
	defer o.enter("Apply of entry %d (%s)", e.Index, short(e.Data))()
	given := e
	given.Data = slices.Clone(e.Data) // a buggy state machine may modify the data, which would damage the log
	result := o.machine.Apply(given)
	o.journal.applied(o.id, o.machine, e, result)
	return result
}

func (o *observer) Snapshot() (fsm.Saver, error) {
	defer o.enter("Snapshot")()
	s, err := o.machine.Snapshot()
	if _, isEncoded := s.(fsm.Bytes); isEncoded || s == nil {
		return s, err
	}
	return unpaced{s}, err
}

func (o *observer) Restore(r fsm.SnapshotReader) error {
	at := r.Meta().Last.Index
	defer o.enter("Restore of the snapshot at entry %d", at)()
	entries, _ := o.log.Read(group, at, at, 1, nil) // fails if the entry was compacted
	o.journal.restored(r.Meta(), len(entries) == 1 && entries[0].Kind == raft.EntryRestore)
	return o.machine.Restore(r)
}

func (o *observer) OnConfiguration(c raft.Configuration) {
	o.journal.configured(c.Clone())
	if w, ok := o.machine.(fsm.ConfigurationWatcher); ok {
		defer o.enter("OnConfiguration")()
		w.OnConfiguration(c)
	}
}

func (o *observer) OnLeaderStart(t raft.Term) {
	if w, ok := o.machine.(fsm.LeaderWatcher); ok {
		defer o.enter("OnLeaderStart")()
		w.OnLeaderStart(t)
	}
}

func (o *observer) OnLeaderStop(cause error) {
	if w, ok := o.machine.(fsm.LeaderWatcher); ok {
		defer o.enter("OnLeaderStop")()
		w.OnLeaderStop(cause)
	}
}

// batchObserver forwards ApplyBatch to a user's state machine that implements [fsm.BatchApplier].
type batchObserver struct {
	*observer
	batcher fsm.BatchApplier
}

func (o batchObserver) ApplyBatch(b *fsm.Batch) error {
	defer o.enter("ApplyBatch of %d commands from entry %d", len(b.Entries), b.Entries[0].Index)()
	var given fsm.Batch
	given.Reset(copied(b.Entries))
	if err := o.batcher.ApplyBatch(&given); err != nil {
		return err
	}
	for i, e := range b.Entries {
		b.SetResult(i, given.Result(i))
		o.journal.applied(o.id, o.machine, e, given.Result(i))
	}
	return nil
}

// copied returns a copy of the entries that shares no Data with them.
func copied(entries []raft.Entry) []raft.Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Data = slices.Clone(entries[i].Data)
	}
	return entries
}
