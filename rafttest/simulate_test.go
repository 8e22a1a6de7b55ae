package rafttest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// counted numbers its results, and does not save the number.
type counted struct {
	store
	Commands int
}

func (c *counted) Apply(e raft.Entry) any {
	c.Commands++
	return []any{c.Commands, c.store.Apply(e)}
}

// anyKey returns the first key of a map.
type anyKey struct{ store }

func (a anyKey) Apply(e raft.Entry) any {
	a.store.Apply(e)
	for key := range a.store {
		return key
	}
	return nil
}

// stamped returns the time of the member.
type stamped struct{ store }

func (s stamped) Apply(e raft.Entry) any {
	s.store.Apply(e)
	return time.Now().String()
}

// twice saves its last command, and applies it again after it was restored.
type twice struct{ State struct{ Sum, Last int } }

func (w *twice) Apply(e raft.Entry) any {
	w.State.Last = len(e.Data)
	w.State.Sum += w.State.Last
	return w.State.Sum
}

func (w *twice) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(w.State)
	return fsm.Bytes(b), err
}

func (w *twice) Restore(r fsm.SnapshotReader) error {
	err := json.NewDecoder(r).Decode(&w.State)
	w.State.Sum += w.State.Last
	return err
}

// rare saves a wrong number in one state of forty.
type rare struct{ Commands int }

func (u *rare) Apply(raft.Entry) any {
	u.Commands++
	return u.Commands
}

func (u *rare) Snapshot() (fsm.Saver, error) {
	if u.Commands%40 == 33 {
		return fsm.Bytes("0"), nil
	}
	return fsm.Bytes(strconv.Itoa(u.Commands)), nil
}

func (u *rare) Restore(r fsm.SnapshotReader) error {
	return json.NewDecoder(r).Decode(&u.Commands)
}

// cached remembers what it has returned for a key, also once the value has changed.
type cached struct{ Values, Read store }

func (c *cached) Apply(e raft.Entry) any {
	key := string(e.Data)
	if value, known := c.Read[key]; known {
		return value
	}
	value := c.Values.Apply(e).(string)
	if len(key) == 1 {
		c.Read[key] = value
	}
	return value
}

func (c *cached) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(c)
	return fsm.Bytes(b), err
}

func (c *cached) Restore(r fsm.SnapshotReader) error {
	*c = cached{}
	return json.NewDecoder(r).Decode(c)
}

// failsWith fails once it has three keys.
type failsWith struct {
	store
	end func()
}

func (f failsWith) Apply(e raft.Entry) any {
	if len(f.store) == 3 {
		f.end()
	}
	return f.store.Apply(e)
}

func TestLongSimulateNamesTheMistake(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("simulates many groups: set JRAFT_LONG=1")
	}
	for name, x := range map[string]struct {
		machine func() fsm.StateMachine
		says    []string
	}{
		"a field is missing in the snapshot": {
			func() fsm.StateMachine { return &counted{store: store{}} },
			[]string{"The snapshot lacks a part of the state", "Look at .Commands"},
		},
		"order of a map": {
			func() fsm.StateMachine { return anyKey{store{}} },
			[]string{"not on the order of a map"},
		},
		"clock": {
			func() fsm.StateMachine { return stamped{store{}} },
			[]string{"use the entry's Time instead of time.Now"},
		},
		"applied twice": {
			func() fsm.StateMachine { return &twice{} },
			[]string{"Look at .State.Sum"},
		},
		"panic": {
			func() fsm.StateMachine { return failsWith{store{}, func() { panic("full") }} },
			[]string{"the state machine panics at entry", "full", "These commands are enough"},
		},
		"end of the goroutine": {
			func() fsm.StateMachine { return failsWith{store{}, runtime.Goexit} },
			[]string{"has ended the goroutine at entry", "These commands are enough"},
		},
		"waiting": {
			func() fsm.StateMachine { return failsWith{store{}, func() { select {} }} },
			[]string{"does not return from Apply of entry", "must not wait"},
		},
		"old value": {
			func() fsm.StateMachine { return &cached{store{}, store{}} },
			[]string{"and the model says: it should be"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			opts := []rafttest.Option{rafttest.WithCommands(anyCommand)}
			if name == "old value" {
				require.Empty(t, rafttest.Simulated(t, 2, x.machine, opts...), "only the model knows")
				opts = append(opts, rafttest.WithModel(lastValues))
			}
			failure := rafttest.Simulated(t, 16, x.machine, opts...)
			t.Log(failure)
			for _, part := range append(x.says, "replay: RAFTTEST_SEED=") {
				require.Contains(t, failure, part)
			}
			if name == "old value" {
				require.Equal(t, failure, rafttest.Simulated(t, 16, x.machine, opts...), "the same run again")
			}
		})
	}
}

// Only the members show some mistakes, since they take snapshots at many more places. The checks
// must find the same then, and say why.
func TestLongSimulateExplainsWhatMembersShow(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("simulates many groups: set JRAFT_LONG=1")
	}
	failures, seeds := 0, 12
	if rafttest.RaceDetector {
		seeds = 3
	}
	for seed := 1; seed <= seeds; seed++ {
		t.Setenv("RAFTTEST_SEED", strconv.Itoa(seed))
		failure := rafttest.Simulated(t, 1, func() fsm.StateMachine { return &rare{} },
			rafttest.WithCommands(anyCommand))
		if failure != "" {
			failures++
			require.Contains(t, failure, "The snapshot lacks a part of the state")
			require.Contains(t, failure, fmt.Sprintf("seed %d; replay: RAFTTEST_SEED=%[1]d go test", seed))
		}
	}
	require.True(t, failures > 0 || rafttest.RaceDetector)
}

// album uses all that a state machine can do but to watch the leader: it applies batches, knows the
// members, and saves files.
type album struct {
	store
	dir     string
	members []string
}

func (a *album) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, []any{a.store.Apply(e), a.members})
	}
	return nil
}

func (a *album) OnConfiguration(c raft.Configuration) {
	a.members = nil
	for _, p := range c.Members() {
		a.members = append(a.members, string(p.ID))
	}
}

type print struct{ path string }

func (a *album) Snapshot() (fsm.Saver, error) {
	f, err := os.CreateTemp(a.dir, "")
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return print{f.Name()}, json.NewEncoder(f).Encode([]any{a.store, a.members})
}

func (p print) Save(_ context.Context, w fsm.SnapshotWriter) error {
	return w.AddFile("all", p.path)
}

func (p print) Release() { _ = os.Remove(p.path) }

func (a *album) Restore(r fsm.SnapshotReader) error {
	f, err := r.OpenFile("all")
	if err != nil {
		return err
	}
	clear(a.store)
	a.members = nil
	return errors.Join(json.NewDecoder(f).Decode(&[]any{&a.store, &a.members}), f.Close())
}

func TestSimulateAllMethods(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	rafttest.Simulate(t, 6, func() fsm.StateMachine { return &album{store: store{}, dir: dir} },
		rafttest.WithCommands(anyCommand))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left, "savers that were not released")
}

func TestModelInGroup(t *testing.T) {
	machine := func() fsm.StateMachine { return &cached{store{}, store{}} }
	message := failure(t, machine, func(g *rafttest.Group) {
		apply(g, "a=1 a")
		g.SameState()
		apply(g, "a=2 a")
		g.SameState()
	}, rafttest.WithModel(lastValues))
	require.Contains(t, message, `("a") returns "1", and the model says: it should be "2"`)
}

// refusing refuses every command.
type refusing struct{ store }

func (refusing) Apply(raft.Entry) any { return errors.New("no") }

func TestMessagesAreReadable(t *testing.T) {
	slow.Test(t)
	machine := func() fsm.StateMachine { return refusing{store{}} }
	command := func(*rand.Rand) []byte { return []byte(`{"key":"a"}`) }
	model := func() rafttest.Model {
		return func(raft.Entry, any) error { return errors.New("it should be yes") }
	}
	message := rafttest.Simulated(t, 1, machine, rafttest.WithCommands(command),
		rafttest.WithModel(model))
	require.Contains(t, message,
		"(`{\"key\":\"a\"}`) returns error \"no\", and the model says: it should be yes")
}

func TestSimulateSaysWhatIsMissing(t *testing.T) {
	machine := func() fsm.StateMachine { return store{} }
	require.Contains(t, rafttest.Simulated(t, 1, machine), "use rafttest.WithCommands")
	synctest.Test(t, func(t *testing.T) {
		require.Contains(t, rafttest.Simulated(t, 1, machine, rafttest.WithCommands(anyCommand)),
			"outside of synctest.Test")
	})
}
