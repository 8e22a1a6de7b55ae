package node_test

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	usedMachine = "has the state of an earlier start"
	busyMachine = "is in use by member n1"
)

// soleOptions returns the options of a group's only voter.
func soleOptions(t *testing.T, m fsm.StateMachine) node.Options {
	link := transport.NewNetwork(1).Transport("n1:1")
	t.Cleanup(func() { require.NoError(t, link.Close()) })
	return node.Options{ID: "n1", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, StateMachine: m, Transport: link,
		Logger: slog.New(slog.DiscardHandler)}
}

// runOnce starts a member, applies the commands, and stops the member. The command "snapshot" takes a snapshot instead.
func runOnce(t *testing.T, start func(node.Options) (*node.Node, error), o node.Options, commands ...string) {
	t.Helper()
	n, err := start(o)
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop(within(t, time.Minute))) }()
	_, err = n.Read(within(t, time.Minute))
	require.NoError(t, err)
	for _, c := range commands {
		if c == "snapshot" {
			_, err = n.Snapshot(within(t, time.Minute))
		} else {
			_, err = n.Apply(within(t, time.Minute), []byte(c))
		}
		require.NoError(t, err)
	}
}

func startError(o node.Options) error {
	_, err := node.Start(o)
	return err
}

type statelessWithLogger struct {
	stateless
	log *slog.Logger
}

type mapMachine map[raft.Index]bool

func (m mapMachine) Apply(e raft.Entry) any         { m[e.Index] = true; return nil }
func (mapMachine) Snapshot() (fsm.Saver, error)     { return nil, errors.ErrUnsupported }
func (mapMachine) Restore(fsm.SnapshotReader) error { return errors.ErrUnsupported }

type embeddingMachine struct{ fsm.StateMachine }

type holdingMachine struct {
	stateless
	inner fsm.StateMachine
}

type unwrappingMachine struct {
	stateless
	inner *journal
}

func (m unwrappingMachine) Unwrap() fsm.StateMachine { return m.inner }

type batchingMachine struct{ journal }

func (m *batchingMachine) ApplyBatch(b *fsm.Batch) error {
	for _, e := range b.Entries {
		m.Apply(e)
	}
	return nil
}

type indexedMachine struct {
	stateless
	last, applies atomic.Uint64
}

func (m *indexedMachine) Apply(e raft.Entry) any {
	m.last.Store(uint64(e.Index))
	return m.applies.Add(1)
}

func (m *indexedMachine) Applied() (raft.Index, error) { return raft.Index(m.last.Load()), nil }

type watchingMachine struct {
	stateless
	configurations atomic.Int64
}

func (m *watchingMachine) OnConfiguration(raft.Configuration) { m.configurations.Add(1) }

func TestUsedMachineIsRefused(t *testing.T) {
	same := func(m fsm.StateMachine) func() fsm.StateMachine { return func() fsm.StateMachine { return m } }
	a, b, c, d := &journal{}, &journal{}, &journal{}, &journal{}
	for name, machine := range map[string]func() fsm.StateMachine{
		"pointer":                    same(&journal{}),
		"map":                        same(mapMachine{}),
		"batches":                    same(&batchingMachine{}),
		"embedded in a value":        same(embeddingMachine{a}),
		"embedded in a new wrapper":  func() fsm.StateMachine { return &embeddingMachine{b} },
		"field of a new wrapper":     func() fsm.StateMachine { return &holdingMachine{inner: c} },
		"unwrapped from a new value": func() fsm.StateMachine { return unwrappingMachine{inner: d} },
		"wrapper that hides Durable": same(embeddingMachine{&indexedMachine{}}),
	} {
		bubble.Run(t, name, func(t *testing.T) {
			o := soleOptions(t, machine())
			runOnce(t, node.Start, o, "a")
			o.StateMachine = machine()
			require.ErrorContains(t, startError(o), usedMachine)
			require.ErrorContains(t, startError(soleOptions(t, machine())), usedMachine, "in another directory")

			fresh := &journal{}
			o.StateMachine = fresh
			runOnce(t, node.Start, o)
			require.Equal(t, []string{"a"}, fresh.all())
		})
	}
	bubble.Run(t, "that has got a configuration", func(t *testing.T) {
		o := soleOptions(t, &watchingMachine{})
		runOnce(t, node.Start, o)
		require.ErrorContains(t, startError(o), usedMachine)
	})
	bubble.Run(t, "that has panicked in its first command", func(t *testing.T) {
		o := soleOptions(t, &journal{before: func(raft.Entry) { panic("half done") }})
		n, err := node.Start(o)
		require.NoError(t, err)
		_, err = n.Apply(within(t, time.Minute), []byte("a"))
		require.ErrorIs(t, err, raft.ErrFailed)
		require.NoError(t, n.Stop(within(t, time.Minute)))
		require.ErrorContains(t, startError(o), usedMachine)
	})
}

func TestMachineOfARunningMemberIsRefused(t *testing.T) {
	for name, m := range map[string]fsm.StateMachine{"in memory": &journal{}, "durable": &indexedMachine{}} {
		bubble.Run(t, name, func(t *testing.T) {
			n, err := node.Start(soleOptions(t, m))
			require.NoError(t, err)
			defer n.Stop(t.Context())
			for range 2 { // a refusal must not end the first member's claim
				require.ErrorContains(t, startError(soleOptions(t, m)), busyMachine)
			}
			_, err = n.Apply(within(t, time.Minute), []byte("a"))
			require.NoError(t, err)
		})
	}
}

func TestHostRefusesAUsedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sole := soleOptions(t, nil)
		h, err := node.NewHost(node.HostOptions{ID: sole.ID, Dir: sole.Dir, Transport: sole.Transport, Logger: sole.Logger})
		require.NoError(t, err)
		defer h.Stop(t.Context())
		o := node.Options{Group: "a", Peers: sole.Peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: &journal{}}
		n, err := h.Start(o)
		require.NoError(t, err)
		_, err = h.Start(o)
		require.ErrorIs(t, err, node.ErrGroupInUse)
		other := o
		other.Group = "b"
		_, err = h.Start(other)
		require.ErrorContains(t, err, busyMachine)
		require.NoError(t, n.Stop(t.Context()))

		runOnce(t, h.Start, o, "a")
		_, err = h.Start(o)
		require.ErrorContains(t, err, usedMachine)
		o.StateMachine = &journal{}
		runOnce(t, h.Start, o)
	})
}

// packageMachine is outside the heap.
var packageMachine indexedMachine

// unregistrable is a transport with which a start fails after it has restored the snapshot.
type unregistrable struct{ transport.Transport }

func (unregistrable) Register(transport.Member, transport.Handler) error { return io.ErrClosedPipe }

func TestMachinesThatMayStartAgain(t *testing.T) {
	for name, m := range map[string]fsm.StateMachine{
		"no size": stateless{}, "pointer to no size": &stateless{}, "value without state": statelessWithLogger{log: slog.Default()},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			beside, err := node.Start(soleOptions(t, m))
			require.NoError(t, err)
			defer beside.Stop(t.Context())
			o := soleOptions(t, m)
			runOnce(t, node.Start, o, "a")
			runOnce(t, node.Start, o, "b")
		})
	}
	bubble.Run(t, "durable", func(t *testing.T) {
		packageMachine = indexedMachine{}
		o := soleOptions(t, &packageMachine)
		runOnce(t, node.Start, o, "a")
		runOnce(t, node.Start, o, "b")
		require.EqualValues(t, 2, packageMachine.applies.Load())
	})
	bubble.Run(t, "ignored by a witness", func(t *testing.T) {
		m := &journal{}
		runOnce(t, node.Start, soleOptions(t, m), "a")
		o := soleOptions(t, m)
		o.Witness, o.Peers = true, nil
		n, err := node.Start(o)
		require.NoError(t, err)
		require.NoError(t, n.Stop(t.Context()))
	})
	bubble.Run(t, "after a start without commands", func(t *testing.T) {
		m := &journal{}
		o := soleOptions(t, m)
		runOnce(t, node.Start, o)
		runOnce(t, node.Start, o, "a")
		require.Equal(t, []string{"a"}, m.all())
	})
	bubble.Run(t, "as the first data of a new group", func(t *testing.T) {
		m := &journal{}
		runOnce(t, node.Start, soleOptions(t, m), "a")
		o := soleOptions(t, m)
		o.FirstIndex = 100
		runOnce(t, node.Start, o, "b")
		require.Equal(t, []string{"a", "b"}, m.all())
	})
	bubble.Run(t, "at the address of a freed one", func(t *testing.T) {
		for range 3 {
			m := &journal{}
			o := soleOptions(t, m)
			runOnce(t, node.Start, o, "a")
			freed := weak.Make(m)
			synctest.Wait()
			for range 3 { // pools keep their objects for two collections
				runtime.GC()
			}
			require.True(t, freed.Value() == nil, "the record of used state machines must keep none alive")
		}
	})
}

func TestRetryOfAStartThatHasRestored(t *testing.T) {
	fail := func(t *testing.T) (node.Options, *journal) {
		o, m := soleOptions(t, &journal{}), &journal{}
		runOnce(t, node.Start, o, "a", "snapshot", "b")
		o.StateMachine = m
		failing := o
		failing.Transport = unregistrable{o.Transport}
		require.ErrorIs(t, startError(failing), io.ErrClosedPipe)
		require.Equal(t, []string{"a"}, m.all())
		return o, m
	}
	bubble.Run(t, "restores again", func(t *testing.T) {
		o, m := fail(t)
		runOnce(t, node.Start, o)
		require.Equal(t, []string{"a", "b"}, m.all())
	})
	bubble.Run(t, "is refused in an emptied directory", func(t *testing.T) {
		o, _ := fail(t)
		require.NoError(t, os.RemoveAll(o.Dir))
		require.ErrorContains(t, startError(o), usedMachine)
		o.StateMachine = &journal{}
		runOnce(t, node.Start, o, "c")
	})
}
