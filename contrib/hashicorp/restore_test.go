package raft

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// interlude is an empty reader that does something when it is read.
type interlude func()

func (f interlude) Read([]byte) (int, error) { f(); return 0, io.EOF }

// A restore that waited for the next leader would wipe out all that was written in the meantime.
func TestRestoreEndsWithTheLeadership(t *testing.T) {
	for name, depose := range map[string]func(*testGroup, *testMember){
		"cut off":      (*testGroup).isolate,
		"stepped down": func(g *testGroup, m *testMember) { g.isolate(m); time.Sleep(5 * time.Second) },
		"follows": func(_ *testGroup, m *testMember) {
			m.LeadershipTransfer()
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, ours, func(g *testGroup) {
				a := g.found(3)
				content := io.MultiReader(strings.NewReader(`["old"]`), interlude(func() { depose(g, a) }))
				restore := async(func() error { return a.Restore(&SnapshotMeta{Size: 7}, content, 0) })
				settle()
				g.write(g.leader(), "new")
				g.connect(a)
				g.allHave("new")
				require.Contains(g, []error{ErrNotLeader, ErrLeadershipLost}, restore.Error())
				g.moveTo(theirs)
				g.allHave("new")
			})
		})
	}
}

func TestRestoreWarnsAgainstSwitchingBack(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, log := g.found(1), &strings.Builder{}
		a.config.LogOutput, a.config.LogLevel = log, "warn"
		g.restart(a)
		require.NoError(g, g.leader().Restore(&SnapshotMeta{Size: 2}, strings.NewReader("[]"), 0))
		settle()
		g.stop()
		require.Regexp(g, "(?s)don't go back.*can go back", log.String())
		require.Equal(g, strings.Count(log.String(), "don't go"), strings.Count(log.String(), "can go"))
	})
}

// restoreSlowly begins a restore of the state ["old"], whose reader blocks for d.
func restoreSlowly(m *testMember, size int64, d time.Duration) Future {
	content := io.MultiReader(strings.NewReader(`["old"]`), interlude(func() { time.Sleep(d) }))
	restore := async(func() error { return m.Restore(&SnapshotMeta{Version: 1, Size: size}, content, 0) })
	synctest.Wait()
	return restore
}

func TestSameWritesWaitForARestore(t *testing.T) {
	for size, before := range map[int64]string{7: "old", 8: "x"} { // a wrong size makes the restore fail
		compare(t, func(g *testGroup) {
			a := g.found(3)
			g.write(a, "x")
			restore := restoreSlowly(a, size, 400*time.Millisecond)
			g.fails(ErrEnqueueTimeout, a.Apply([]byte("impatient"), 100*time.Millisecond))
			for _, item := range numbered(30) {
				a.Apply([]byte(item), 0)
			}
			g.must(a.Barrier(0))
			want := append([]string{before}, numbered(30)...)
			require.Equal(g, want, a.state.all())
			require.Equal(g, size == 7, restore.Error() == nil)
			g.allHave(want...)
		})
	}
}

func TestWritesThatWaitForARestoreAreBounded(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		restore := restoreSlowly(a, 7, time.Second)
		g.must(a.Barrier(time.Millisecond))
		buffer, begun := []byte("y"), time.Now()
		a.Apply(buffer, 0)
		buffer[0] = '?'
		large := a.Apply(make([]byte, maxHeldBytes), time.Millisecond)
		require.Zero(g, time.Since(begun))
		g.fails(ErrEnqueueTimeout, large, a.Apply(nil, time.Millisecond))
		last := a.Apply([]byte("z"), 0)
		require.GreaterOrEqual(g, time.Since(begun), time.Second, "the caller blocks while the queue is full")
		g.fails(nil, last, restore)
		g.allHave("old", "y", "z")
	})
}

func TestWritesDoNotWaitForTheReaderOfAnAbortedRestore(t *testing.T) {
	for want, abort := range map[error]func(*testGroup, *testMember){
		ErrNotLeader:    (*testGroup).isolate,
		ErrRaftShutdown: func(_ *testGroup, m *testMember) { m.Shutdown() },
	} {
		run(t, ours, func(g *testGroup) {
			a := g.found(3)
			restore, begun := restoreSlowly(a, 7, time.Minute), time.Now()
			write := a.Apply([]byte("y"), 0)
			abort(g, a)
			g.fails(want, write)
			require.Less(g, time.Since(begun), time.Minute)
			require.Error(g, restore.Error())
		})
	}
}

func TestRestoreEndsAlthoughTheStateMachineSubmitsCommands(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := foundWithReceipts(g, func(l *list) FSM { return l })
		for range 10 {
			a.Apply([]byte("order"), 0)
		}
		g.must(restoreSlowly(a, 7, 0))
		g.allHave(append([]string{"old"}, slices.Repeat([]string{"receipt"}, 10)...)...)
	})
}

// hookedRestorer calls a function before each restore.
type hookedRestorer struct {
	*list
	hook func()
}

func (s hookedRestorer) Restore(r io.ReadCloser) error {
	s.hook()
	return s.list.Restore(r)
}

func TestStateMachineDoesNotWaitForItsOwnRestore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.wrap = func(l *list) FSM {
			return hookedRestorer{l, func() {
				g.members[0].Apply([]byte("restored"), time.Minute)
				_ = g.members[0].AddNonvoter("other", "elsewhere", 0, 0).Error() // the test checks the result below
			}}
		}
		a := g.found(1)
		restore, begun := restoreSlowly(a, 7, time.Second), time.Now()
		g.fails(ErrEnqueueTimeout, a.Apply(make([]byte, maxHeldBytes), time.Millisecond)) // fills the queue
		g.must(restore)
		require.Less(g, time.Since(begun), 4*time.Second) // the trial first gives readers a second
		g.must(a.Barrier(0))
		require.Contains(g, a.state.all(), "restored")
		require.Len(g, a.GetConfiguration().Configuration().Servers, 2)
	})
}

func TestWritesDoNotWaitForTheHungStateMachineOfAFormerLeader(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		defer close(a.state.gate)
		a.state.setHook(func(*Log) { <-a.state.gate })
		a.Apply(nil, 0)
		restoreSlowly(a, 7, 0)
		g.fails(ErrNotLeader, a.Apply(nil, time.Minute))
	})
}

// fullStore is a SnapshotStore whose sinks fail, after they have consumed some data, while isFull is set.
type fullStore struct {
	SnapshotStore
	isFull *atomic.Bool
}

func (s fullStore) Create(v SnapshotVersion, index, term uint64, c Configuration, at uint64, t Transport) (SnapshotSink, error) {
	if s.isFull.Load() {
		return fullSink{&DiscardSnapshotSink{}}, nil
	}
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

type fullSink struct{ SnapshotSink }

func (fullSink) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

func TestSameFollowerSurvivesAFullSnapshotStoreDuringARestore(t *testing.T) {
	compare(t, func(g *testGroup) {
		isFull := &atomic.Bool{}
		g.prepare = func(m *testMember) {
			if len(g.members) == 2 {
				m.snaps, m.config.LogOutput = fullStore{m.snaps, isFull}, io.Discard
			}
		}
		a := g.found(3)
		isFull.Store(true)
		g.must(restoreSlowly(a, 7, 0))
		g.write(a, "new")
		settle()
		require.Empty(g, g.members[2].state.all())

		isFull.Store(false)
		settle()
		g.allHave("old", "new")
	})
}

// fullStableStore has no room for the note that precedes the copy of a backup, while isFull is set.
type fullStableStore struct {
	stores
	isFull *atomic.Bool
}

func (s fullStableStore) Set(key, value []byte) error {
	if s.isFull.Load() && string(key) == keyRestore {
		return &fs.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	}
	return s.stores.Set(key, value)
}

func TestFollowerWhoseDiskIsFullWhenARestoreBeginsWaits(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		isFull := &atomic.Bool{}
		g.prepare = func(m *testMember) {
			if len(g.members) == 2 {
				m.logs = func(s stores) stores { return fullStableStore{s, isFull} }
				m.config.LogOutput = io.Discard
			}
		}
		a := g.found(3)
		isFull.Store(true)
		g.must(restoreSlowly(a, 7, 0))
		g.write(a, "new")
		settle()
		require.Empty(g, g.members[2].state.all())

		isFull.Store(false)
		settle()
		g.allHave("old", "new")
	})
}

// refusingStableStore fails the writes that refuses selects.
type refusingStableStore struct {
	stores
	refuses func(key string, value uint64) bool
}

var errQuota = &fs.PathError{Op: "write", Path: "raft.db", Err: errors.New("disk quota exceeded")}

func (s refusingStableStore) Set(key, value []byte) error {
	if s.refuses(string(key), 0) {
		return errQuota
	}
	return s.stores.Set(key, value)
}

func (s refusingStableStore) SetUint64(key []byte, value uint64) error {
	if s.refuses(string(key), value) {
		return errQuota
	}
	return s.stores.SetUint64(key, value)
}

func TestFollowerWaitsForItsQuota(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		isFull := &atomic.Bool{}
		refuses := func(key string, _ uint64) bool { return isFull.Load() && key == keyRestore }
		g.prepare = func(m *testMember) {
			if len(g.members) == 2 {
				m.logs = func(s stores) stores { return refusingStableStore{s, refuses} }
				m.config.LogOutput = io.Discard
			}
		}
		a := g.found(3)
		isFull.Store(true)
		g.must(restoreSlowly(a, 7, 0))
		g.write(a, "new")
		settle()
		require.Empty(g, g.members[2].state.all())

		isFull.Store(false)
		g.allHave("old", "new")
	})
}

func TestSameRestoreWithoutATemporaryDirectory(t *testing.T) {
	volume := t.TempDir()
	for _, name := range []string{"TMPDIR", "TMP"} { // Windows uses the second
		t.Setenv(name, filepath.Join(volume, "missing"))
	}
	for _, hasFiles := range []bool{true, false} {
		compare(t, func(g *testGroup) {
			var log strings.Builder
			g.prepare = func(m *testMember) {
				if hasFiles {
					m.snaps = must(NewFileSnapshotStore(must(os.MkdirTemp(volume, "")), 1, io.Discard))
				}
				if len(g.members) == 0 {
					m.config.LogOutput, m.config.LogLevel = &log, "warn"
				}
			}
			a := g.found(3)
			g.must(restoreSlowly(a, 7, 0))
			g.write(a, "new")
			g.allHave("old", "new")
			if g.library == ours {
				var backup strings.Builder
				must(a.node().Backup(g.Context(), &backup))
				require.Contains(g, backup.String(), `["old","new"]`)
				g.stop()
				require.Contains(g, log.String(), "through memory")
			}
		})
	}
}

// The leader must neither crash, nor send a backup that its state machine has not tried.
func TestLeaderWithoutRoomForTheMarkOfATrial(t *testing.T) {
	for _, refused := range []uint64{0, 1} {
		run(t, ours, func(g *testGroup) {
			refuses := func(key string, value uint64) bool { return key == keyTrial && value == refused }
			g.prepare = func(m *testMember) {
				m.logs = func(s stores) stores { return refusingStableStore{s, refuses} }
			}
			a := g.found(1)
			g.write(a, "x")
			require.Error(g, a.Restore(&SnapshotMeta{Size: 4}, strings.NewReader("junk"), 0))
			g.write(a, "y")
			g.allHave("x", "y")
		})
	}
}

// slowReadingRestorer needs two seconds for each byte of a snapshot.
type slowReadingRestorer struct{ *list }

func (s slowReadingRestorer) Restore(r io.ReadCloser) error {
	var content strings.Builder
	for {
		if _, err := io.CopyN(&content, r, 1); err != nil {
			return s.list.Restore(io.NopCloser(strings.NewReader(content.String())))
		}
		time.Sleep(2 * time.Second)
	}
}

// unwrappingRestorer reads from the reader that its SnapshotStore has returned.
type unwrappingRestorer struct{ slowReadingRestorer }

func (u unwrappingRestorer) Restore(r io.ReadCloser) error {
	return u.slowReadingRestorer.Restore(r.(ReadCloserWrapper).WrappedReadCloser())
}

func TestLeaderThatReadsABackupSlowlyKeepsLeading(t *testing.T) {
	state := &list{}
	restoreOnASlowLeader(t, slowReadingRestorer{state}, state)
}

func TestLeaderThatReadsAnUnwrappedBackupSlowlyKeepsLeading(t *testing.T) {
	state := &list{}
	restoreOnASlowLeader(t, unwrappingRestorer{slowReadingRestorer{state}}, state)
}

// restoreOnASlowLeader lets the followers finish long before the leader, whose state machine must not count as stuck.
func restoreOnASlowLeader(t *testing.T, leader FSM, state *list) {
	run(t, ours, func(g *testGroup) {
		g.prepare = func(m *testMember) {
			if len(g.members) == 0 {
				m.fsm = leader
			}
		}
		a := g.found(3)
		g.fails(nil, restoreSlowly(a, 7, 0), a.Apply([]byte("new"), 0))
		require.Equal(g, []string{"old", "new"}, state.all())
	})
}

func TestShutdownEndsTheWaitForTheSnapshotStore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		isFull := &atomic.Bool{}
		g.prepare = func(m *testMember) {
			if len(g.members) == 2 {
				m.snaps = fullStore{m.snaps, isFull}
			}
		}
		a := g.found(3)
		isFull.Store(true)
		g.must(restoreSlowly(a, 7, 0))
		settle()
		g.must(g.members[2].Shutdown())

		isFull.Store(false)
		g.restart(g.members[2])
		g.allHave("old")
	})
}

// Under hashicorp/raft, such a reader deadlocks.
func TestReaderDoesNotWaitForItsOwnRestore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		var other Future
		content := io.MultiReader(strings.NewReader(`["old"]`), interlude(func() {
			other = async(func() error { return a.Apply([]byte("other"), 0).Error() })
			synctest.Wait()
			g.fails(nil, a.Barrier(time.Minute), a.Apply([]byte("reader"), time.Minute))
		}))
		require.NoError(g, a.Restore(&SnapshotMeta{Version: 1, Size: 7}, content, 0))
		g.must(other)
		g.allHave("old", "other")
	})
}
