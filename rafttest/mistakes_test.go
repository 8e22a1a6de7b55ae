package rafttest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// failing is a test that is expected to fail.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatal(args ...any) {
	f.message = fmt.Sprint(args...)
	runtime.Goexit()
}

// failure runs a test of a group that must fail, and returns the message.
func failure(t *testing.T, machine func() fsm.StateMachine, test func(*rafttest.Group),
	opts ...rafttest.Option,
) (message string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &failing{TB: t}
		done := make(chan struct{})
		go func() {
			defer close(done)
			test(rafttest.New(f, 3, machine, opts...))
		}()
		<-done
		message = f.message
	})
	t.Log(message)
	require.NotEmpty(t, message, "the mistake was not found")
	return message
}

// mapOrderInSnapshot saves the votes in the order of the map.
type mapOrderInSnapshot struct{ tally }

func (m *mapOrderInSnapshot) Snapshot() (fsm.Saver, error) {
	var b bytes.Buffer
	for name, n := range m.votes {
		fmt.Fprintln(&b, name, n)
	}
	return fsm.Bytes(b.Bytes()), nil
}

func (m *mapOrderInSnapshot) Restore(r fsm.SnapshotReader) error {
	m.votes = map[string]int{}
	for {
		var name string
		var n int
		if _, err := fmt.Fscanln(r, &name, &n); err != nil {
			return nil
		}
		m.votes[name] = n
	}
}

// mapOrderInResult returns the names in the order of the map.
type mapOrderInResult struct{ tally }

func (m *mapOrderInResult) Apply(e raft.Entry) any {
	m.tally.Apply(e)
	return slices.Collect(maps.Keys(m.votes))
}

// clock counts with the time of the member.
type clock struct{ tally }

func (c *clock) Apply(e raft.Entry) any {
	c.votes[string(e.Data)] = int(time.Now().UnixMilli())
	return nil
}

// impatient refuses what is old, by the clock.
type impatient struct{ tally }

func (i *impatient) Apply(e raft.Entry) any {
	if time.Since(e.Time) > time.Second {
		return "too late"
	}
	return i.tally.Apply(e)
}

// sharing returns a slice that it changes later.
type sharing struct{ pinning }

func (s *sharing) Apply(e raft.Entry) any {
	s.pinning.Apply(e)
	return s.names
}

func (s *sharing) Snapshot() (fsm.Saver, error) { return savedNames(slices.Clone(s.names)), nil }

// forgetful does not save who voted last.
type forgetful struct {
	tally
	last string
}

func (f *forgetful) Apply(e raft.Entry) any {
	again := f.last == string(e.Data)
	f.last = string(e.Data)
	if again {
		return "twice in a row"
	}
	return f.tally.Apply(e)
}

// global keeps its state in a variable that all share.
type global struct{ tally }

var (
	globalLock  sync.Mutex
	globalVotes = map[string]int{}
)

func (g *global) Apply(e raft.Entry) any {
	globalLock.Lock()
	defer globalLock.Unlock()
	return g.tally.Apply(e)
}

func (g *global) Snapshot() (fsm.Saver, error) {
	globalLock.Lock()
	defer globalLock.Unlock()
	return g.tally.Snapshot()
}

// merging adds a snapshot to the state that it has.
type merging struct{ tally }

func (m *merging) Restore(r fsm.SnapshotReader) error {
	return json.NewDecoder(r).Decode(&m.votes) // keeps the names that the snapshot does not have
}

// keeping changes an entry after it was applied.
type keeping struct {
	tally
	last []byte
}

func (k *keeping) Apply(e raft.Entry) any {
	for i := range k.last {
		k.last[i] = '-'
	}
	k.last = e.Data
	return k.tally.Apply(e)
}

// pinning lets the Saver write a slice that Apply changes.
type pinning struct{ names []string }

func (p *pinning) Apply(e raft.Entry) any {
	p.names = append(p.names, string(e.Data))
	slices.Sort(p.names)
	return len(p.names)
}

type savedNames []string

func (s savedNames) Save(_ context.Context, w fsm.SnapshotWriter) error {
	return json.NewEncoder(w).Encode(s)
}

func (savedNames) Release() {}

func (p *pinning) Snapshot() (fsm.Saver, error) { return savedNames(p.names), nil }

func (p *pinning) Restore(r fsm.SnapshotReader) error {
	p.names = nil
	return json.NewDecoder(r).Decode(&p.names)
}

// lottery draws a number.
type lottery struct{ tally }

func (l *lottery) Apply(raft.Entry) any { return rand.IntN(1000) }

// counting counts its snapshots.
type counting struct{ tally }

func (c *counting) Snapshot() (fsm.Saver, error) {
	s, err := c.tally.Snapshot()
	c.votes["snapshots"]++
	return s, err
}

// unnumbered keeps its state, but stores no index for a command that it refuses.
type unnumbered struct {
	tally
	last raft.Index
}

func (u *unnumbered) Apply(e raft.Entry) any {
	if string(e.Data) == "dan" {
		return "refused"
	}
	u.last = e.Index
	return u.tally.Apply(e)
}

func (u *unnumbered) Applied() (raft.Index, error) { return u.last, nil }

// renumbered keeps the old index when a state is restored.
type renumbered struct{ unnumbered }

func (r *renumbered) Apply(e raft.Entry) any {
	r.last = e.Index
	return r.tally.Apply(e)
}

func TestMistakesAreFound(t *testing.T) {
	for name, test := range map[string]struct {
		machine func() fsm.StateMachine
		message string // a part of what the kit says
	}{
		"map order in a snapshot": {
			func() fsm.StateMachine { return &mapOrderInSnapshot{*newTally().(*tally)} },
			"maps in the order of their keys",
		},
		"map order in a result": {
			func() fsm.StateMachine { return &mapOrderInResult{*newTally().(*tally)} },
			"not on the order of a map",
		},
		"clock": {
			func() fsm.StateMachine { return &clock{*newTally().(*tally)} },
			"use the entry's Time instead of time.Now",
		},
		"clock, rarely": {
			func() fsm.StateMachine { return &impatient{*newTally().(*tally)} },
			"use the entry's Time instead of time.Now and time.Since",
		},
		"result is changed": {
			func() fsm.StateMachine { return &sharing{} },
			"let Apply return a copy of what it changes",
		},
		"forgotten field": {
			func() fsm.StateMachine { return &forgetful{tally: *newTally().(*tally)} },
			"save and set every field that Apply uses. Look at .last: ",
		},
		"state outlives the state machine": {
			func() fsm.StateMachine { return &global{tally{globalVotes}} },
			"a new state machine has the state of an earlier one",
		},
		"state outlives Restore": {
			func() fsm.StateMachine { return &merging{*newTally().(*tally)} },
			"Restore must replace the whole state",
		},
		"retained entry is changed": {
			func() fsm.StateMachine { return &keeping{tally: *newTally().(*tally)} },
			"change a copy, bytes.Clone(e.Data)",
		},
		"saved slice is changed": {
			func() fsm.StateMachine { return &pinning{} },
			"let Snapshot copy or encode all that Apply changes",
		},
		"chance": {
			func() fsm.StateMachine { return &lottery{*newTally().(*tally)} },
			"not on random numbers",
		},
		"no index for a refused command": {
			func() fsm.StateMachine { return &unnumbered{tally: *newTally().(*tally)} },
			`("dan")` + "\nStore the index of each entry together with its effect, also if",
		},
		"no index for a restored state": {
			func() fsm.StateMachine { return &renumbered{unnumbered{tally: *newTally().(*tally)}} },
			"Applied returns 0, <nil> after Restore",
		},
		"Snapshot changes the state": {
			func() fsm.StateMachine { return &counting{*newTally().(*tally)} },
			"Snapshot must not change the state",
		},
	} {
		t.Run(name, func(t *testing.T) {
			message := failure(t, test.machine, func(g *rafttest.Group) {
				for _, name := range strings.Fields("cid ann ann bob dan") {
					g.Apply([]byte(name))
				}
				time.Sleep(2 * time.Second)
				g.SameState()
			})
			require.Contains(t, message, test.message)
		})
	}
}

// waiting applies another command, and waits until that is applied.
type waiting struct {
	tally
	node *node.Node
}

func (w *waiting) Apply(e raft.Entry) any {
	if w.node != nil {
		_, err := w.node.Apply(context.Background(), e.Data)
		return err
	}
	return w.tally.Apply(e)
}

func TestWaitingForTheNodeIsFound(t *testing.T) {
	message := failure(t, func() fsm.StateMachine { return &waiting{tally: *newTally().(*tally)} },
		func(g *rafttest.Group) {
			lead := g.Leader()
			g.Machine(lead).(*waiting).node = g.Node(lead)
			g.Apply([]byte("ann"))
		})
	require.Contains(t, message, `has not returned from Apply of entry`)
	require.Contains(t, message, "it must not wait for the node")
}

func TestAStateOnDiskIsExplained(t *testing.T) {
	onDisk := rafttest.WithOptions(func(o *node.Options) { o.State = struct{ node.StateStorage }{} })

	require.Contains(t, failure(t, newTally, func(*rafttest.Group) {}, onDisk), "rafttest keeps every state in memory")
}
