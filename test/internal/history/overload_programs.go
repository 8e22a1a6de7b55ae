package history

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// MachineKind is a kind of state machine for [PlayOverload].
type MachineKind int

// The kinds of state machine.
const (
	Typed   MachineKind = iota // an application of package typed
	Plain                      // an fsm.StateMachine without optional interfaces
	Durable                    // an fsm.Durable that applies batches, and syncs after each
)

// workProgram is the program of one member. Its state holds the IDs of the jobs, in the order in which they were applied.
type workProgram interface {
	machine() fsm.StateMachine
	// encode returns a call of slowCommand.
	encode(job) []byte
	do(ctx context.Context, n *node.Node, command string, j job) error
	list(context.Context, *node.Node) ([]int, error)
}

type workState struct{ Done typed.Map[int, int] }

type typedWork struct {
	app      *typed.App[workState]
	commands map[string]*typed.CommandOf[job, int]
	query    *typed.QueryOf[struct{}, []int]
}

func newTypedWork(atomic bool, work func(raft.Entry, job)) *typedWork {
	var options []typed.Option
	if !atomic {
		options = append(options, typed.NoRollback())
	}
	w := &typedWork{app: typed.New[workState](options...), commands: map[string]*typed.CommandOf[job, int]{}}
	for _, name := range append([]string{slowCommand, quickCommand}, manyCommands...) {
		w.commands[name] = typed.Command(w.app, name, func(s *workState, e raft.Entry, j job) (int, error) {
			work(e, j)
			s.Done.Set(s.Done.Len(), j.ID)
			return s.Done.Len(), nil
		})
	}
	w.query = typed.Query(w.app, "list", func(s *workState, _ struct{}) (ids []int, _ error) {
		for _, id := range s.Done.All() {
			ids = append(ids, id)
		}
		return ids, nil
	})
	return w
}

func (w *typedWork) machine() fsm.StateMachine { return w.app.NewMachine() }

func (w *typedWork) encode(j job) []byte { return w.commands[slowCommand].Encode(j) }

func (w *typedWork) do(ctx context.Context, n *node.Node, command string, j job) error {
	_, err := w.commands[command].Do(ctx, n, j)
	return err
}

func (w *typedWork) list(ctx context.Context, n *node.Node) ([]int, error) {
	return w.query.Do(ctx, n, struct{}{})
}

type plainWork struct {
	work func(raft.Entry, job)
	// mu guards done against queries.
	mu      sync.Mutex
	done    []int
	applied raft.Index
}

func (w *plainWork) machine() fsm.StateMachine { return w }

func (w *plainWork) encode(j job) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(j.ID)), uint64(j.Takes))
}

func (w *plainWork) do(ctx context.Context, n *node.Node, _ string, j job) error {
	_, err := n.Apply(ctx, w.encode(j))
	return err
}

func (w *plainWork) list(ctx context.Context, n *node.Node) ([]int, error) {
	_, err := n.Read(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.done), err
}

// Apply implements fsm.StateMachine.
func (w *plainWork) Apply(e raft.Entry) any {
	j := job{int(binary.BigEndian.Uint64(e.Data)), time.Duration(binary.BigEndian.Uint64(e.Data[8:]))}
	w.work(e, j)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done, w.applied = append(w.done, j.ID), e.Index
	return len(w.done)
}

// Snapshot implements fsm.StateMachine.
func (w *plainWork) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(w.done)
	return fsm.Bytes(b), err
}

// Restore implements fsm.StateMachine.
func (w *plainWork) Restore(r fsm.SnapshotReader) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done, w.applied = nil, r.Meta().Last.Index
	return json.NewDecoder(r).Decode(&w.done)
}

// durableWork needs no file, because these histories restart only members of typed programs.
type durableWork struct {
	plainWork
	sync func()
}

func (w *durableWork) machine() fsm.StateMachine { return w }

// ApplyBatch implements fsm.BatchApplier.
func (w *durableWork) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, w.Apply(e))
	}
	w.sync()
	return nil
}

// Applied implements fsm.Durable.
func (w *durableWork) Applied() (raft.Index, error) { return w.applied, nil }
