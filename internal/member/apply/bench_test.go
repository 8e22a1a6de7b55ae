package apply

import (
	"testing"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// idle is a state machine that does nothing, so that a benchmark measures what is around it.
type idle struct{}

func (idle) Apply(raft.Entry) any               { return nil }
func (idle) Snapshot() (fsm.Saver, error)       { return fsm.Bytes(nil), nil }
func (idle) Restore(r fsm.SnapshotReader) error { return nil }

// batchWaiter waits for the last command of a batch, and makes room for another one.
type batchWaiter chan struct{}

func (w batchWaiter) Applied(raft.LogID, any, error) { w <- struct{}{} }

type ignore struct{}

func (ignore) Applied(raft.LogID, any, error) {}

// BenchmarkRunner measures what 64 commands cost from Enqueue to their waiters, with up to four
// such batches in the queue, as under load.
func BenchmarkRunner(b *testing.B) {
	const size, depth = 64, 4
	r := Start(New(idle{}, 0), func() {}, func(err error) { b.Error(err) })
	room := make(batchWaiter, depth)
	w := Work{Entries: make([]raft.Entry, size), Waiters: make([]Waiter, size)}
	for i := range w.Waiters {
		w.Entries[i] = raft.Entry{Term: 1, Kind: raft.EntryCommand, Time: at(1)}
		w.Entries[i].Encode(nil)
		w.Waiters[i] = ignore{}
	}
	w.Waiters[size-1] = room
	for range depth {
		room <- struct{}{}
	}
	b.ReportAllocs()
	for next := raft.Index(1); b.Loop(); {
		for i := range w.Entries {
			w.Entries[i].Index = next
			next++
		}
		<-room
		r.Enqueue(&w)
	}
	for range depth {
		<-room
	}
	r.Stop(raft.ErrStopped)
	<-r.Ended()
}

// BenchmarkWorkers measures what a command costs if each of 1,000 groups applies one at a time.
func BenchmarkWorkers(b *testing.B) {
	const groups = 1000
	workers, room := NewWorkers(), make(batchWaiter, groups)
	defer workers.Close()
	var runners [groups]*Runner
	for i := range runners {
		runners[i] = workers.Start(New(idle{}, 0), func() {}, func(err error) { b.Error(err) })
		defer runners[i].Stop(raft.ErrStopped)
		room <- struct{}{}
	}
	w := Work{Entries: []raft.Entry{{Term: 1, Kind: raft.EntryCommand}}, Waiters: []Waiter{room}}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		w.Entries[0].Index = raft.Index(i/groups + 1)
		<-room
		runners[i%groups].Enqueue(&w)
	}
}
