package rafttest_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func apply(g *rafttest.Group, names string) {
	for _, name := range strings.Fields(names) {
		g.Apply([]byte(name))
	}
}

func TestFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, newTally)
		old := g.Leader()
		g.Partition([]raft.PeerID{old})
		apply(g, "ann")
		require.NotEqual(t, old, g.Leader(), "the one that is cut off leads nobody")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := g.Node(old).Apply(ctx, []byte("bob"), node.NoForward())
		require.Error(t, err)
		g.Heal()
		g.SameState()

		g.SlowDisk(300 * time.Millisecond)
		begun := time.Now()
		apply(g, "ann")
		require.GreaterOrEqual(t, time.Since(begun), 300*time.Millisecond)
		g.Heal()
		time.Sleep(time.Second)
		begun = time.Now()
		apply(g, "ann")
		require.Less(t, time.Since(begun), 100*time.Millisecond)

		lead := g.Leader()
		g.Crash(lead)
		require.Nil(t, g.Node(lead))
		require.Equal(t, 4, g.Apply([]byte("ann")))
		g.PowerLoss()
		g.Restart()
		require.Equal(t, 5, g.Apply([]byte("ann")), "what was acknowledged is never lost")
		before := g.Node(lead)
		g.Restart(lead)
		require.NotSame(t, before, g.Node(lead))
		g.SameState()
		require.Equal(t, 5, g.Machine(lead).(*tally).votes["ann"])
	})
}

func TestFailuresSayWhatToDo(t *testing.T) {
	message := failure(t, newTally, func(g *rafttest.Group) {
		g.Crash("n1", "n3")
		apply(g, "ann")
	})
	require.Contains(t, message, "waited 1m0s: there is no leader\n  n1 is down; Restart starts it\n")
	message = failure(t, newTally, func(g *rafttest.Group) {
		g.Partition([]raft.PeerID{"n2"})
		g.SameState()
	})
	require.Contains(t, message, "some members don't catch up (Heal ends a partition)")
	require.Contains(t, failure(t, newTally, func(g *rafttest.Group) { g.Chaos(1, 0) }),
		"call Apply before, or use rafttest.WithCommands")
	require.Contains(t, failure(t, newTally, func(g *rafttest.Group) { g.Crash("x") }),
		`there is no member "x": they are n1 to n3`)
}

// fragile panics on one name.
type fragile struct{ tally }

func (f *fragile) Apply(e raft.Entry) any {
	if string(e.Data) == "bob" {
		panic("not bob")
	}
	return f.tally.Apply(e)
}

func TestPanicIsShown(t *testing.T) {
	machine := func() fsm.StateMachine { return &fragile{*newTally().(*tally)} }
	message := failure(t, machine, func(g *rafttest.Group) { apply(g, "ann bob") })
	require.Contains(t, message, "panic in the state machine at index")
	require.Contains(t, message, "not bob")
}

func TestFailureCanBeRepeated(t *testing.T) {
	machine := func() fsm.StateMachine { return &lottery{*newTally().(*tally)} }
	message := failure(t, machine, func(g *rafttest.Group) {
		apply(g, "ann")
		g.Chaos(7, time.Second)
	})
	require.Contains(t, message, "\nseed 7; replay: go test -run '^TestFailureCanBeRepeated$'")
	t.Setenv("RAFTTEST_SEED", "8")
	message = failure(t, machine, func(g *rafttest.Group) {
		apply(g, "ann")
		g.Chaos(0, time.Second)
	})
	require.Contains(t, message, "\nseed 8; replay: RAFTTEST_SEED=8 go test -run ")
}

// diary remembers when each command was appended.
type diary struct{ times []time.Time }

func (d *diary) Apply(e raft.Entry) any {
	d.times = append(d.times, e.Time)
	return nil
}

func (d *diary) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(d.times)
	return fsm.Bytes(b), err
}

func (d *diary) Restore(r fsm.SnapshotReader) error {
	d.times = nil
	return json.NewDecoder(r).Decode(&d.times)
}

func TestSeedRepeatsARun(t *testing.T) {
	slow.Test(t)
	run := func(seed uint64) (all string) {
		synctest.Test(t, func(t *testing.T) {
			g := rafttest.New(t, 3, func() fsm.StateMachine { return &diary{} },
				rafttest.WithCommands(func(*rand.Rand) []byte { return nil }))
			g.Chaos(seed, 20*time.Second)
			all = fmt.Sprint(g.Machine("n1").(*diary).times)
		})
		return all
	}
	first := run(1)
	require.NotEqual(t, first, run(2))
	if rafttest.RaceDetector {
		t.Skip("the race detector schedules goroutines at random, so no run repeats")
	}
	// On a busy machine a goroutine may be preempted.
	for range 20 {
		if run(1) == first {
			return
		}
	}
	t.Error("the same seed never gives the same run")
}

func TestSeedRepeatsARunInTheSameBubble(t *testing.T) {
	slow.Test(t)
	if rafttest.RaceDetector {
		t.Skip("the race detector schedules goroutines at random, so no run repeats")
	}
	run := func(t *testing.T) (since []time.Duration) {
		began := time.Now()
		g := rafttest.New(t, 3, func() fsm.StateMachine { return &diary{} }, rafttest.WithCommands(func(*rand.Rand) []byte { return nil }))
		g.Chaos(7, 5*time.Second)
		for _, at := range g.Machine("n1").(*diary).times {
			since = append(since, at.Sub(began))
		}
		return since
	}
	// On a busy machine a goroutine may be preempted.
	var repeats bool
	for i := 0; i < 20 && !repeats; i++ {
		synctest.Test(t, func(t *testing.T) { repeats = slices.Equal(run(t), run(t)) })
	}
	require.True(t, repeats)
}

// gobTally is correct, but saves equal states differently.
type gobTally struct{ tally }

func (g *gobTally) Snapshot() (fsm.Saver, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(g.votes)
	return fsm.Bytes(b.Bytes()), err
}

func (g *gobTally) Restore(r fsm.SnapshotReader) error {
	g.votes = map[string]int{}
	return gob.NewDecoder(r).Decode(&g.votes)
}

func TestEqualStatesMayBeSavedDifferently(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return &gobTally{*newTally().(*tally)} },
			rafttest.WithState(func(m fsm.StateMachine) any { return m.(*gobTally).votes }))
		apply(g, "cid ann ann bob dan")
		g.Chaos(1, 0)
	})
}

// cache forgets names after a minute. Restore leaves out what has expired, which is allowed.
type cache struct{ Seen map[string]time.Time }

func (c *cache) expire(now time.Time) {
	maps.DeleteFunc(c.Seen, func(_ string, t time.Time) bool { return now.Sub(t) > time.Minute })
}

func (c *cache) Apply(e raft.Entry) any {
	c.expire(e.Time)
	c.Seen[string(e.Data)] = e.Time
	return len(c.Seen)
}

func (c *cache) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(c)
	return fsm.Bytes(b), err
}

func (c *cache) Restore(r fsm.SnapshotReader) error {
	c.Seen = map[string]time.Time{}
	err := json.NewDecoder(r).Decode(c)
	c.expire(r.Meta().Time)
	return err
}

func TestRestoreMayLeaveOutWhatHasExpired(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return &cache{map[string]time.Time{}} })
		apply(g, "ann bob")
		time.Sleep(2 * time.Minute)
		apply(g, "cid")
		g.SameState()
		g.Chaos(3, 0)
	})
}

// filed keeps its state in a file. It must be closed.
type filed struct {
	tally
	dir  string
	open *int
}

func (f *filed) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(f.votes)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(f.dir, fmt.Sprint("votes", len(b)))
	return savedFile(path), os.WriteFile(path, b, 0o600)
}

type savedFile string

func (s savedFile) Save(_ context.Context, w fsm.SnapshotWriter) error {
	return w.AddFile("votes", string(s))
}

func (savedFile) Release() {}

func (f *filed) Restore(r fsm.SnapshotReader) error {
	in, err := r.OpenFile("votes")
	if err != nil {
		return err
	}
	defer in.Close()
	f.votes = map[string]int{}
	return json.NewDecoder(in).Decode(&f.votes)
}

func (f *filed) Close() error {
	*f.open--
	return os.RemoveAll(f.dir)
}

var _ io.Closer = &filed{}

func TestFilesInSnapshots(t *testing.T) {
	open, top := 0, t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine {
			dir, err := os.MkdirTemp(top, "")
			require.NoError(t, err)
			open++
			return &filed{tally{map[string]int{}}, dir, &open}
		})
		require.Equal(t, 3, open)
		apply(g, "ann bob ann")
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			_, err := g.Node(id).Snapshot(t.Context())
			require.NoError(t, err)
		}
		g.PowerLoss()
		require.Zero(t, open)
		g.Restart()
		require.Equal(t, 3, g.Apply([]byte("ann")))
		g.SameState()
	})
	require.Zero(t, open)
}

func TestRestoredBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, newTally)
		apply(g, "ann bob")
		var backup bytes.Buffer
		_, err := g.Node("n1").Backup(t.Context(), &backup)
		require.NoError(t, err)
		apply(g, "ann ann ann")
		require.NoError(t, g.Node("n1").Restore(t.Context(), &backup))
		require.Equal(t, 2, g.Apply([]byte("ann")))
		g.SameState()
		g.Crash("n2")
		g.Restart()
		g.SameState()
	})
}

// logged records what a test logs.
type logged struct {
	testing.TB
	text string
}

func (l *logged) Log(args ...any) { l.text += fmt.Sprint(args...) }

// working has a goroutine that nobody ends but the test.
type working struct{ tally }

func (w *working) work(stop chan struct{}) { <-stop }

func TestGoroutinesThatLeakAreReported(t *testing.T) {
	l := &logged{TB: t}
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		t.Cleanup(func() { close(stop) })
		l.TB = t
		rafttest.New(l, 1, func() fsm.StateMachine {
			w := &working{*newTally().(*tally)}
			go w.work(stop)
			return w
		})
	})
	require.Contains(t, l.text, "Stop those of a state machine in its method Close")
	require.Contains(t, l.text, "created by github.com/jraft-go/jraft/rafttest_test.TestGoroutines")
	require.NotContains(t, l.text, "rafttest.(")
}
