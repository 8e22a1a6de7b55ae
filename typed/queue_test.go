package typed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// The application of most tests. The golden files depend on it: only add to it.
type (
	Queue struct {
		Jobs    []Job            `codec:",small"`
		Claimed map[string][]Job `codec:",small"` // by worker
		Misses  int
	}
	Job struct {
		ID      raft.Index
		Payload string
		Added   time.Time
	}
	none = struct{}
)

var errEmpty, errUndeclared = errors.New("the queue is empty"), errors.New("no name")

func (q *Queue) Enqueue(e raft.Entry, payload string) (Job, error) {
	q.Jobs = append(q.Jobs, Job{e.Index, payload, e.Time})
	return q.Jobs[len(q.Jobs)-1], nil
}

func (q *Queue) Claim(_ raft.Entry, worker string) (Job, error) {
	if worker == "" {
		return Job{}, errUndeclared
	}
	if len(q.Jobs) == 0 {
		q.Misses++
		return Job{}, fmt.Errorf("%s: %w", worker, errEmpty)
	}
	job := q.Jobs[0]
	q.Jobs = slices.Delete(q.Jobs, 0, 1)
	q.Claimed[worker] = append(q.Claimed[worker], job)
	return job, nil
}

func (q *Queue) All(none) (*Queue, error) { return q, nil }

func (q *Queue) Next(none) (Job, error) {
	if len(q.Jobs) == 0 {
		return Job{}, errEmpty
	}
	return q.Jobs[0], nil
}

type queueApp struct {
	*typed.App[Queue]
	enqueue, claim *typed.CommandOf[string, Job]
	all            *typed.QueryOf[none, *Queue]
	next           *typed.QueryOf[none, Job]
}

func newQueue(opts ...typed.Option) queueApp {
	app := typed.New[Queue](append(opts, typed.Errors(errEmpty))...)
	return queueApp{app, typed.Command(app, "enqueue", (*Queue).Enqueue),
		typed.Command(app, "claim", (*Queue).Claim), typed.Query(app, "all", (*Queue).All),
		typed.Query(app, "next", (*Queue).Next)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// quiet is for tests in which members fail.
var quiet = rafttest.WithOptions(func(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) })

// direct is a [typed.Target] that gives the same commands to state machines, without a group. It
// requires them to answer alike.
type direct struct {
	t        *testing.T
	machines []fsm.StateMachine
	entry    raft.Entry
}

func newDirect(t *testing.T, machines ...fsm.StateMachine) *direct {
	return &direct{t, machines, raft.Entry{Term: 1, Kind: raft.EntryCommand, Time: time.Unix(1e9, 5)}}
}

func (d *direct) Apply(_ context.Context, cmd []byte, _ ...node.ApplyOption) (node.Result, error) {
	d.entry.Index++
	d.entry.Data = cmd
	value := d.machines[0].Apply(d.entry)
	for _, m := range d.machines[1:] {
		// A reply names the zero fields of its release, too.
		if other := m.Apply(d.entry); stateTypeOf(m) == stateTypeOf(d.machines[0]) {
			require.Equal(d.t, value, other)
		}
	}
	return node.Result{Index: d.entry.Index, Term: 1, Value: value}, nil
}

func stateTypeOf(m fsm.StateMachine) reflect.Type {
	return reflect.TypeOf(m.(interface{ TypedState() any }).TypedState())
}

func (d *direct) pass(t time.Duration) { d.entry.Time = d.entry.Time.Add(t) }

// stream is a snapshot without files.
type stream struct {
	bytes.Buffer
	fsm.SnapshotReader
}

func (s *stream) Read(p []byte) (int, error)   { return s.Buffer.Read(p) }
func (s *stream) Meta() raft.SnapshotMeta      { return raft.SnapshotMeta{} }
func (s *stream) AddFile(string, string) error { return errors.ErrUnsupported }

// OpenFile returns an empty file, because the head of a fuzzed snapshot may refer to one.
func (s *stream) OpenFile(string) (io.ReadCloser, error) { return io.NopCloser(new(bytes.Buffer)), nil }

func streamOf(b []byte) *stream { return &stream{Buffer: *bytes.NewBuffer(b)} }

func written(s fsm.Saver, err error) []byte {
	defer must(s, err).Release()
	var w stream
	return must(&w, s.Save(context.Background(), &w)).Bytes()
}

func snapshotOf(m fsm.StateMachine) []byte { return written(m.Snapshot()) }
func digestOf(m fsm.StateMachine) []byte   { return written(m.(fsm.Digester).Digest()) }

// restored returns to, with the state of from.
func restored(to, from fsm.StateMachine) fsm.StateMachine {
	return must(to, to.Restore(streamOf(snapshotOf(from))))
}

// applyError returns the error with which a command fails a member.
func applyError(m fsm.StateMachine, cmd []byte) error {
	var b fsm.Batch
	b.Reset([]raft.Entry{{Index: 7, Data: cmd}})
	return m.(fsm.BatchApplier).ApplyBatch(&b)
}

func requireFails(t *testing.T, err, cause error, outcome raft.Outcome) {
	t.Helper()
	require.Error(t, err)
	if cause != nil {
		require.ErrorIs(t, err, cause)
	}
	require.Equal(t, outcome, raft.OutcomeOf(err), err)
	require.Equal(t, cause == typed.ErrRefused, errors.Is(err, typed.ErrRefused), err)
}

func panicOf(f func()) (text string) {
	defer func() { text = fmt.Sprint(recover()) }()
	f()
	return ""
}
