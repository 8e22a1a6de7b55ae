package raft

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// durableList outlasts a restart of its member, and skips the entries that are replayed then.
type durableList struct {
	*list
	index uint64
	// isBroken makes Restore fail. That leaves the stores as a crash at the start of Restore would.
	isBroken atomic.Bool
}

func (d *durableList) Apply(l *Log) any {
	if l.Index <= d.index {
		return nil
	}
	d.index = l.Index
	return d.list.Apply(l)
}

func (d *durableList) Restore(r io.ReadCloser) error {
	if d.isBroken.Load() {
		return errors.New("broken")
	}
	d.index = 0
	return d.list.Restore(r)
}

// With NoSnapshotRestoreOnStart, a snapshot that is in the store, but never reached the state machine, must not count as
// restored after a restart.
func TestDurableStateGetsASnapshotThatItHasMissed(t *testing.T) {
	for name, miss := range map[string]func(g *testGroup, leader, follower *testMember) []string{
		"from the leader": func(g *testGroup, leader, follower *testMember) []string {
			g.isolate(follower)
			g.write(leader, numbered(5)...)
			g.must(leader.Snapshot())
			settle()
			g.connect(follower)
			return append([]string{"x"}, numbered(5)...)
		},
		"from a backup": func(g *testGroup, leader, _ *testMember) []string {
			const backup = `["restored"]`
			require.NoError(g, leader.Restore(&SnapshotMeta{Version: 1, Size: int64(len(backup))}, strings.NewReader(backup), 0))
			return []string{"restored"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, ours, func(g *testGroup) {
				g.prepare = func(m *testMember) {
					m.fsm = &durableList{list: &list{}}
					m.config.NoSnapshotRestoreOnStart, m.config.TrailingLogs = true, 0
				}
				leader := g.found(3)
				follower := g.members[2]
				state := follower.fsm.(*durableList)
				g.write(leader, "x")
				settle()
				state.isBroken.Store(true)
				want := miss(g, leader, follower)
				settle()
				g.must(follower.Shutdown())
				require.Len(g, must(follower.snaps.List()), 1)

				state.isBroken.Store(false)
				g.restart(follower)
				g.write(leader, "y")
				settle()
				require.Equal(g, append(want, "y"), state.all())
				restores := state.restores
				g.restart(follower)
				settle()
				require.Equal(g, restores, state.restores, "a later start restores nothing")
			})
		})
	}
}

// A state machine that is its own store can't restore its present state, so no start may ask for that.
func TestDatabaseIsNotRestoredAfterACrashInRestore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.prepare = onDatabase
		a, items := g.found(1), numbered(50)
		g.write(a, items...)
		g.must(a.Snapshot())
		b := g.add()
		var marks []uint64
		b.fsm.(*database).restoring = func() {
			marks = append(marks, must(b.store.GetUint64([]byte(keyUnrestored))))
		}
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.databasesHave(items...)
		// An earlier release leaves the key as it finds it, while the state advances.
		require.NoError(g, b.store.SetUint64([]byte(keyUnrestored), 1))
		g.restart(b)
		g.databasesHave(items...)
		require.Equal(g, []uint64{0}, marks)
	})
}

// selectiveList is a durableList whose Restore fails for the state ["old"] while refusesOld is set.
type selectiveList struct {
	durableList
	refusesOld atomic.Bool
}

func (s *selectiveList) Restore(r io.ReadCloser) error {
	content := must(io.ReadAll(r))
	if s.refusesOld.Load() && bytes.Contains(content, []byte("old")) {
		return errors.New("refused")
	}
	return s.durableList.Restore(io.NopCloser(bytes.NewReader(content)))
}

// A start that falls back to an older snapshot leaves the newest one unrestored.
func TestDurableStateGetsAMissedSnapshotAfterAFallback(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		state := &selectiveList{durableList: durableList{list: &list{}}}
		g.prepare = func(m *testMember) {
			if len(g.members) == 2 {
				m.fsm, m.snaps = state, must(NewFileSnapshotStore(g.TempDir(), 2, io.Discard))
				m.config.NoSnapshotRestoreOnStart, m.config.LogOutput = true, io.Discard
			}
		}
		leader, follower := g.found(3), g.members[2]
		g.write(leader, "x")
		settle()
		g.must(follower.Snapshot())
		state.refusesOld.Store(true)
		g.must(restoreSlowly(leader, 7, 0))
		g.stop()
		g.restart(follower)

		state.refusesOld.Store(false)
		g.write(g.moveTo(ours), "y")
		settle()
		require.Equal(g, []string{"old", "y"}, state.all())
	})
}

// A durable state machine may delete its files before it reads the backup, and the process may end in between.
func TestTrialIsMarkedBeforeTheStateMachineReads(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		var marks []uint64
		g.wrap = func(l *list) FSM {
			return hookedRestorer{l, func() {
				mark, _ := g.members[0].store.GetUint64([]byte(keyTrial))
				marks = append(marks, mark)
			}}
		}
		g.must(restoreSlowly(g.found(1), 7, 0))
		require.Equal(g, []uint64{1, 1, 0}, marks, "the trial, the member's own state, and the backup")
	})
}

// durableText is a durable state machine whose snapshot is just the last command.
type durableText struct {
	text     atomic.Value
	isBroken atomic.Bool
}

func (d *durableText) Apply(l *Log) any { d.text.Store(string(l.Data)); return nil }

func (d *durableText) Snapshot() (FSMSnapshot, error) {
	text, _ := d.text.Load().(string)
	return persistFunc(func(sink SnapshotSink) error {
		_, err := io.WriteString(sink, text)
		return err
	}), nil
}

func (d *durableText) Restore(r io.ReadCloser) error {
	if d.isBroken.Load() {
		return errors.New("broken")
	}
	text, err := io.ReadAll(r)
	d.text.Store(string(text))
	return err
}

// A live store lists no size either, but a snapshot of no bytes is a real one.
func TestDurableStateGetsAMissedSnapshotOfNoBytes(t *testing.T) {
	for name, miss := range map[string]func(g *testGroup, leader, follower *testMember){
		"from the leader": func(g *testGroup, leader, follower *testMember) {
			g.isolate(follower)
			g.write(leader, "y", "")
			g.must(leader.Snapshot())
			settle()
			g.connect(follower)
		},
		"from a backup": func(g *testGroup, leader, _ *testMember) {
			require.NoError(g, leader.Restore(&SnapshotMeta{Version: 1}, strings.NewReader(""), 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, ours, func(g *testGroup) {
				g.prepare = func(m *testMember) {
					m.fsm, m.snaps = &durableText{}, must(NewFileSnapshotStore(g.TempDir(), 2, io.Discard))
					m.config.NoSnapshotRestoreOnStart, m.config.TrailingLogs, m.config.LogOutput = true, 0, io.Discard
				}
				leader, follower := g.found(3), g.members[2]
				state := follower.fsm.(*durableText)
				g.write(leader, "x")
				settle()
				state.isBroken.Store(true)
				miss(g, leader, follower)
				settle()
				g.must(follower.Shutdown())
				require.Equal(g, "x", state.text.Load())

				state.isBroken.Store(false)
				g.restart(follower)

				require.Equal(g, "", state.text.Load())
			})
		})
	}
}
