package rafttest_test

import (
	"bufio"
	"context"
	cryptorand "crypto/rand"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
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

// The catalogue in test/catalogue runs state machines of many styles through all checks. This file has the cases that
// need a setup of their own.

var chaosSeeds = flag.Uint64("chaos-seeds", 3, "how many seeds TestChaosEnds runs")

func TestChaosEnds(t *testing.T) {
	slow.Test(t)
	command := rafttest.WithCommands(func(r *rand.Rand) []byte { return fmt.Append(nil, r.IntN(3), r.IntN(9)) })
	for seed := uint64(1); seed <= *chaosSeeds; seed++ {
		for d := time.Second; d <= 5*time.Second; d += time.Second {
			t.Run(fmt.Sprintf("seed %d for %v", seed, d), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := rafttest.New(t, 3, newTally, command)

					g.Chaos(seed, d)

					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
						_, err := g.Node(id).Apply(ctx, []byte("ann"))
						require.NoError(t, err, "a write through %s", id)
					}
				})
			})
		}
	}
}

func TestRandomIDsNeverRepeatInATest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drawn := map[string]bool{}
		machine := func() fsm.StateMachine {
			id := cryptorand.Text()
			require.False(t, drawn[id])
			drawn[id] = true
			return newTally()
		}
		for range 2 {
			g := rafttest.New(t, 1, machine)
			apply(g, "ann")
			g.Chaos(1, time.Nanosecond)
			g.Chaos(1, time.Nanosecond)
		}
	})
}

func TestChaosNamesCommandsThatDoNotEnd(t *testing.T) {
	stuck := func() fsm.StateMachine { return &waiting{tally: *newTally().(*tally)} }
	message := failure(t, stuck, func(g *rafttest.Group) {
		apply(g, "ann")
		g.SameState() // the followers have returned from Apply
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			g.Machine(id).(*waiting).node = g.Node(id)
		}
		g.Chaos(1, 200*time.Millisecond)
	})
	require.Contains(t, message, "requests of Chaos don't end")
	require.Contains(t, message, "it must not wait for the node")
}

// childVariable is set in a process that runs a test which must fail.
const childVariable = "JRAFT_TEST_CHILD"

func TestReplayRunsTheFailedSubtest(t *testing.T) {
	slow.Test(t)
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("needs a shell")
	}
	names := []string{"3 members (json)", "put+sell", "put+sell", "ann's $HOME `id` \"!\" \\ ;", "a|b/[c", "", "tab\t\x00ü"}
	if os.Getenv(childVariable) != "" {
		for _, name := range names {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					g := rafttest.New(t, 1, func() fsm.StateMachine { return &lottery{*newTally().(*tally)} })
					apply(g, "ann")
					g.Chaos(0, time.Nanosecond)
				})
			})
		}
		return
	}
	// replays runs a command line, in which "go test -run" stands for this binary, and returns the replay commands in its output.
	replays := func(line string) (all []string) {
		child := exec.Command(shell, "-c", `go() { "$0" -test.run "$3"; }; `+line, os.Args[0])
		child.Env = append(os.Environ(), childVariable+"=1")
		out, _ := child.CombinedOutput()
		for line := range strings.Lines(string(out)) {
			if _, command, found := strings.Cut(line, "; replay: "); found {
				all = append(all, command)
			}
		}
		return all
	}

	commands := replays("go test -run '^" + t.Name() + "$'")

	require.Len(t, commands, len(names))
	for _, command := range commands {
		require.Equal(t, []string{command}, replays(command))
	}
}

// stoppable has a Close without a result, which panics if it is called twice.
type stoppable struct {
	tally
	stop chan struct{}
}

func (s *stoppable) Close() { close(s.stop) }

// announcing calls a function of the test in each Restore.
type announcing struct {
	tally
	restoring func()
}

func (a *announcing) Restore(r fsm.SnapshotReader) error {
	a.restoring()
	return a.tally.Restore(r)
}

func TestRestoreMayUseWhatEndsWithTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		restores := 0
		g := rafttest.New(t, 1, func() fsm.StateMachine {
			return &announcing{*newTally().(*tally), func() {
				restores++
				if t.Context().Err() != nil {
					t.Error("Restore is called after the test has ended")
				}
			}}
		})
		apply(g, "ann")

		g.SameState()

		require.Positive(t, restores)
	})
}

// watched shows each entry to a function of the test.
type watched struct {
	tally
	applying func(raft.Entry)
}

func (w *watched) Apply(e raft.Entry) any {
	w.applying(e)
	return w.tally.Apply(e)
}

func TestAllStateMachinesGetTheSameEntryAtAnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sync.Map
		began := time.Now()
		g := rafttest.New(t, 1, func() fsm.StateMachine {
			return &watched{*newTally().(*tally), func(e raft.Entry) {
				if e.Time.Before(began) {
					t.Errorf("entry %d is dated before the test: %v", e.Index, e.Time)
				}
				entry := fmt.Sprint(string(e.Data), e.Time)
				if first, _ := seen.LoadOrStore(e.Index, entry); first != entry {
					t.Errorf("entry %d is %s, but was %s", e.Index, entry, first)
				}
			}}
		})
		for _, name := range []string{"ann", "bob", "cy"} {
			g.Apply([]byte(name))
		}
		g.SameState()
	})
}

func TestReplayThatWaitsForAnEndedGoroutineIsExplained(t *testing.T) {
	l := &logged{}
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		t.Cleanup(func() { close(release) })
		l.TB = t
		g := rafttest.New(l, 1, func() fsm.StateMachine {
			return &watched{*newTally().(*tally), func(raft.Entry) {
				if t.Context().Err() != nil {
					<-release
				}
			}}
		})
		apply(g, "ann")
		g.SameState()
	})
	require.Contains(t, l.text, "a goroutine that has ended with the test")
}

func TestATestMayCallAPlainCloseItself(t *testing.T) {
	l := &logged{}
	synctest.Test(t, func(t *testing.T) {
		var all []*stoppable
		t.Cleanup(func() {
			for _, s := range all {
				s.Close()
			}
		})
		l.TB = t
		g := rafttest.New(l, 1, func() fsm.StateMachine {
			s := &stoppable{*newTally().(*tally), make(chan struct{})}
			go func() { <-s.stop }()
			all = append(all, s)
			return s
		})
		apply(g, "ann")
		g.SameState()
	})
	require.Contains(t, l.text, "in its method Close() error")
}

// locking keeps its state locked from Snapshot until the Saver's Release. The Saver calls extra before it writes the state.
type locking struct {
	tally
	mu    sync.RWMutex
	extra func(w fsm.SnapshotWriter) error
}

func newLocking(extra func(fsm.SnapshotWriter) error) func() fsm.StateMachine {
	return func() fsm.StateMachine { return &locking{tally: *newTally().(*tally), extra: extra} }
}

func (l *locking) Apply(e raft.Entry) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tally.Apply(e)
}

func (l *locking) Snapshot() (fsm.Saver, error) {
	l.mu.RLock()
	return l, nil
}

func (l *locking) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if err := l.extra(w); err != nil {
		return err
	}
	s, err := l.tally.Snapshot()
	if err != nil {
		return err
	}
	return s.Save(ctx, w)
}

func (l *locking) Release() { l.mu.RUnlock() }

func TestSaverMayHoldALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, newLocking(func(fsm.SnapshotWriter) error { return nil }))
		apply(g, "ann bob ann")
		g.SameState()
	})
}

// A member whose log takes time limits the rate of a snapshot after its first MiB.
func TestLargeSaverMayHoldALock(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, newLocking(func(w fsm.SnapshotWriter) error {
			_, err := w.Write([]byte(strings.Repeat(" ", 16<<20)))
			return err
		}))
		g.SlowDisk(time.Millisecond)
		apply(g, strings.Repeat("ann ", 60))
	})
}

func TestFrozenTimeEndsTheTest(t *testing.T) {
	slow.Test(t)
	if os.Getenv(childVariable) != "" {
		synctest.Test(t, func(t *testing.T) {
			g := rafttest.New(t, 1, newLocking(func(fsm.SnapshotWriter) error {
				time.Sleep(time.Second)
				return nil
			}))
			apply(g, strings.Repeat("ann ", 60))
		})
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
	child.Env = append(os.Environ(), childVariable+"=1")

	out, err := child.CombinedOutput()

	require.Error(t, err)
	require.Regexp(t, `(?s)^panic: rafttest: a state machine has waited for a mutex.*\(\*locking\)\.Apply`, string(out))
}

func TestMutexMayBeHeldOutsideTheTest(t *testing.T) {
	slow.Test(t)
	if os.Getenv(childVariable) != "" {
		var fixture sync.Mutex
		fixture.Lock()
		go func() {
			defer fixture.Unlock()
			_, _ = io.Copy(io.Discard, os.Stdin)
		}()
		synctest.Test(t, func(t *testing.T) {
			rafttest.New(t, 1, func() fsm.StateMachine {
				fixture.Lock()
				defer fixture.Unlock()
				return newTally()
			})
		})
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
	child.Env = append(os.Environ(), childVariable+"=1")
	unlock, err := child.StdinPipe()
	require.NoError(t, err)
	stderr, err := child.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())

	report, _ := bufio.NewReader(stderr).ReadString('\n')
	require.NoError(t, unlock.Close())
	rest, _ := io.ReadAll(stderr)

	require.NoError(t, child.Wait(), "%s%s", report, rest)
	require.Contains(t, report, "a state machine has waited for a mutex")
}

// sleepy sleeps before each command.
type sleepy struct{ *locking }

func (s sleepy) Apply(e raft.Entry) any {
	time.Sleep(time.Millisecond)
	return s.locking.Apply(e)
}

// unlocked releases the lock before its Saver has read the state.
type unlocked struct{ sleepy }

func (u unlocked) Snapshot() (fsm.Saver, error) { return u, nil }
func (unlocked) Release()                       {}

func TestSaverWaitsForAnApplyThatSleeps(t *testing.T) {
	correct := func() fsm.StateMachine {
		return sleepy{newLocking(func(fsm.SnapshotWriter) error { return nil })().(*locking)}
	}
	test := func(g *rafttest.Group) {
		apply(g, "ann bob")
		g.SameState()
	}

	_, message := testGroup(t, 1, correct, test)
	require.Empty(t, message)

	_, message = testGroup(t, 1, func() fsm.StateMachine { return unlocked{correct().(sleepy)} }, test)
	require.Contains(t, message, "The Saver writes while Apply continues")
}

func TestSlowSnapshotsAndRestoresAreNoHang(t *testing.T) {
	slow.Test(t)
	for name, machine := range map[string]func() fsm.StateMachine{
		"Restore": func() fsm.StateMachine {
			return &announcing{*newTally().(*tally), func() { time.Sleep(55 * time.Second) }}
		},
		"Snapshot": func() fsm.StateMachine { return &slowSnapshot{*newTally().(*tally)} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := rafttest.New(t, 1, machine)
				apply(g, "ann bob ann cy")
				g.SameState()
			})
		})
	}
}

type slowSnapshot struct{ tally }

func (s *slowSnapshot) Snapshot() (fsm.Saver, error) {
	time.Sleep(10 * time.Second)
	return s.tally.Snapshot()
}

// clocked has a field that each command sets before it reads that field, so Restore need not reset it.
type clocked struct {
	tally
	now time.Time
}

func (c *clocked) Apply(e raft.Entry) any {
	c.now = e.Time
	return c.tally.Apply(e)
}

func TestRestoreMayKeepWhatEachCommandSets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, func() fsm.StateMachine { return &clocked{tally: *newTally().(*tally)} },
			rafttest.WithState(func(m fsm.StateMachine) any { return m }))
		apply(g, "ann bob ann")
		g.SameState()
	})
}

// ballot names a candidate by the index of the entry that has nominated it, and panics at a vote for another index.
type ballot struct{ tally }

func (b *ballot) Apply(e raft.Entry) any {
	if string(e.Data) == "nominate" {
		e.Data = fmt.Append(nil, e.Index)
	} else if b.votes[string(e.Data)] == 0 {
		panic("no such candidate")
	}
	b.tally.Apply(e)
	return string(e.Data)
}

func TestCommandMayNameAnEntryByItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, func() fsm.StateMachine { return &ballot{*newTally().(*tally)} })
		apply(g, g.Apply([]byte("nominate")).(string))
		g.SameState()
	})
}

// nilWhenEmpty has no map after it has restored an empty state.
type nilWhenEmpty struct{ tally }

func (n *nilWhenEmpty) Restore(r fsm.SnapshotReader) error {
	err := n.tally.Restore(r)
	if len(n.votes) == 0 {
		n.votes = nil
	}
	return err
}

func TestPanicAfterAnEmptySnapshotIsFound(t *testing.T) {
	_, message := testGroup(t, 1, func() fsm.StateMachine { return &nilWhenEmpty{*newTally().(*tally)} }, func(g *rafttest.Group) {
		apply(g, strings.Repeat("ann ", 30))
		g.SameState()
	})
	require.Contains(t, message, "assignment to entry in nil map")
}

// reformatted begins its snapshot with a version, and ignores a snapshot that has none.
type reformatted struct{ tally }

func (f *reformatted) Snapshot() (fsm.Saver, error) {
	s, err := f.tally.Snapshot()
	return append(fsm.Bytes("2"), s.(fsm.Bytes)...), err
}

func (f *reformatted) Restore(r fsm.SnapshotReader) error {
	var format [1]byte
	if _, err := r.Read(format[:]); err != nil || format[0] != '2' {
		return err
	}
	return f.tally.Restore(r)
}

func TestAnotherReleaseIsNamedAsACause(t *testing.T) {
	release := newTally
	_, message := testGroup(t, 1, func() fsm.StateMachine { return release() }, func(g *rafttest.Group) {
		apply(g, "ann")
		_, _ = g.Node(g.Leader()).Snapshot(context.Background())
		release = func() fsm.StateMachine { return &reformatted{*newTally().(*tally)} }
		g.Restart("n1")
		g.SameState()
	}, rafttest.WithState(func(m fsm.StateMachine) any {
		if f, isLater := m.(*reformatted); isLater {
			return f.votes
		}
		return m.(*tally).votes
	}))
	require.Contains(t, message, "each restores the other's snapshot")
}

func TestFilesThatAMemberRefusesAreFound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	require.NoError(t, os.WriteFile(path, []byte("rows"), 0o600))
	for want, add := range map[string]func(fsm.SnapshotWriter) error{
		"is not a clean relative path": func(w fsm.SnapshotWriter) error { return w.AddFile("../table", path) },
		"was added twice": func(w fsm.SnapshotWriter) error {
			_ = w.AddFile("table", path)
			return w.AddFile("table", path)
		},
		"ignores an error of AddFile": func(w fsm.SnapshotWriter) error {
			_ = w.AddFile("table", path+".missing")
			return nil
		},
	} {
		require.Contains(t, failure(t, newLocking(add), (*rafttest.Group).SameState), want)
	}
}

func TestWitnessIsNotCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, newTally, rafttest.WithOptions(func(o *node.Options) {
			o.Peers[2].Priority, o.Witness = raft.Witness, o.ID == "n3"
		}))
		apply(g, "ann")
		g.SameState()
	})
}

// campaigning changes its state when its member begins to lead.
type campaigning struct{ tally }

func (c *campaigning) OnLeaderStart(raft.Term) { c.votes["leader"]++ }
func (c *campaigning) OnLeaderStop(error)      {}

// twoKeys returns a key in the order of a map that mostly iterates in the same order.
type twoKeys struct{ tally }

func (k *twoKeys) Apply(e raft.Entry) any {
	k.tally.Apply(e)
	for key := range map[int]bool{1: true, 2: true} {
		return key == 2 && k.votes["ann"] == 1
	}
	return nil
}

func TestClockIsBlamedOnlyIfItIsTheCause(t *testing.T) {
	slow.Test(t)
	message := failure(t, func() fsm.StateMachine { return &campaigning{*newTally().(*tally)} }, func(g *rafttest.Group) {
		apply(g, "ann")
		g.SameState()
	})
	require.Contains(t, message, "OnLeaderStart")
	require.NotContains(t, message, "clock")

	// Only the snapshot after 33 commands is wrong, and the checks take none there by themselves.
	message = failure(t, func() fsm.StateMachine { return &rare{} }, func(g *rafttest.Group) {
		apply(g, strings.Repeat("ann ", 33))
		lead := g.Leader()
		_, _ = g.Node(lead).Snapshot(context.Background())
		g.Restart(lead)
		apply(g, strings.Repeat("ann ", 25))
		g.SameState()
	}, rafttest.WithOptions(func(o *node.Options) { o.Snapshot.Entries = 1000 }))
	require.Contains(t, message, "The cause: restored from the snapshot")
	require.NotContains(t, message, "clock")

	// The map shows its other order in one replay of eight, so most checks get their turn to fail.
	for range 20 {
		_, message := testGroup(t, 1, func() fsm.StateMachine { return &twoKeys{*newTally().(*tally)} }, func(g *rafttest.Group) {
			apply(g, "ann")
			g.SameState()
		})
		require.NotContains(t, message, "clock")
	}
}
