package raft

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	jraft "github.com/jraft-go/jraft/raft"
)

// These tests restore the backup of a long-lived group into a new one, whose log has to skip to the backup's index.

const distantIndex = 5_000_000_000

func restoreAt(m *testMember, index uint64) error {
	return m.Restore(&SnapshotMeta{Version: 1, Index: index, Term: 70, Size: 7}, strings.NewReader(`["old"]`), 0)
}

// storeKinds has the ways in which a program keeps its state, each with the function that checks the state of every member.
var storeKinds = map[string]func(*testGroup) (prepare func(*testMember), allHave func(...string)){
	"files": func(g *testGroup) (func(*testMember), func(...string)) {
		return func(m *testMember) { m.snaps = must(NewFileSnapshotStore(g.TempDir(), 1, io.Discard)) }, g.allHave
	},
	"database": func(g *testGroup) (func(*testMember), func(...string)) { return onDatabase, g.databasesHave },
}

func TestRestoreAtAnyIndex(t *testing.T) {
	for name, kind := range storeKinds {
		for _, voters := range []int{1, 2, 3} {
			t.Run(fmt.Sprint(name, voters), func(t *testing.T) {
				run(t, ours, func(g *testGroup) {
					prepare, allHave := kind(g)
					g.prepare = prepare
					a := g.found(voters)
					g.write(a, "x")
					for _, index := range []uint64{distantIndex, 1, maxBackupIndex} {
						require.NoError(g, restoreAt(a, index))
						next := a.Apply([]byte("new"), 0)
						g.must(next)
						require.Greater(g, next.Index(), index)
						allHave("old", "new")
					}
					g.write(g.moveTo(theirs), "back")
					g.write(g.moveTo(ours), "forth")
					allHave("old", "new", "back", "forth")
					require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
				})
			})
		}
	}
}

func TestIndexThatNoLogReachesIsRefused(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		require.ErrorIs(g, restoreAt(g.found(1), maxBackupIndex+1), jraft.ErrCorrupt)
	})
}

// slowStores lets time pass after each write, so that a test can stop a member between any two writes.
type slowStores struct{ stores }

const writeTime = 10 * time.Millisecond

func (s slowStores) StoreLogs(logs []*Log) error {
	defer time.Sleep(writeTime)
	return s.stores.StoreLogs(logs)
}

func (s slowStores) DeleteRange(lo, hi uint64) error {
	time.Sleep(writeTime)
	defer time.Sleep(writeTime)
	return s.stores.DeleteRange(lo, hi)
}

func (s slowStores) Set(key, value []byte) error {
	defer time.Sleep(writeTime)
	return s.stores.Set(key, value)
}

// Whichever members stop at whichever step, the group keeps the writes that it acknowledges afterwards.
func TestMembersRestartAtEachStepOfASkip(t *testing.T) {
	for name, kind := range storeKinds {
		for who, stopped := range map[string][]int{"leader": {0}, "followers": {1, 2}, "all": {0, 1, 2}} {
			t.Run(name+"/"+who, func(t *testing.T) {
				for steps, isOver := 0, false; !isOver; steps++ {
					run(t, ours, func(g *testGroup) {
						prepare, allHave := kind(g)
						g.prepare = func(m *testMember) {
							prepare(m)
							m.logs, m.config.LogOutput = func(s stores) stores { return slowStores{s} }, io.Discard
						}
						a := g.found(3)
						g.write(a, "old")
						restore := async(func() error { return restoreAt(a, distantIndex) })
						for !a.node().Status().Configuration.Joint() {
							time.Sleep(time.Millisecond)
						}
						time.Sleep(time.Duration(steps) * writeTime)
						isOver = !a.node().Status().Configuration.Joint()
						for _, i := range stopped {
							g.members[i].Shutdown()
						}
						for _, i := range stopped {
							g.restart(g.members[i])
						}
						_ = restore.Error() // the state is the same whether or not the restore has succeeded

						g.write(g.leader(), "new")
						g.write(g.moveTo(ours), "last")
						allHave("old", "new", "last")
					})
					isOver = isOver || t.Failed()
				}
			})
		}
	}
}

// Until the followers have the snapshot of a skip, hashicorp/raft would let them continue the log that the leader has left.
func TestNobodyMayGoBackDuringASkip(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		var logs [3]strings.Builder
		isFull := &atomic.Bool{}
		g.prepare = func(m *testMember) {
			m.config.LogOutput, m.config.LogLevel = &logs[len(g.members)], "warn"
			if len(g.members) > 0 {
				m.snaps = fullStoreAt{fullStore{m.snaps, isFull}}
			}
		}
		a := g.found(3)
		isFull.Store(true)
		restore := async(func() error { return restoreAt(a, distantIndex) })
		settle()
		g.stop()
		require.Error(g, restore.Error())

		require.GreaterOrEqual(g, must(a.snaps.List())[0].Index, uint64(distantIndex))
		for i := range logs {
			said := logs[i].String()
			require.Greater(g, strings.LastIndex(said, "don't go back"), strings.LastIndex(said, "can go back"), said)
		}
		for _, m := range g.members[1:] {
			err := RecoverCluster(m.config, &list{}, m.store, m.store, m.snaps, m.trans, only(m))
			require.ErrorContains(g, err, "belongs to a restore")
		}
	})
}

// The operator waits for the last word of each member, and a member that has skipped has no entries of the restore.
func TestMemberThatRestartsDuringASkipSaysWhenItMayGoBack(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		isFull := &atomic.Bool{}
		g.prepare = func(m *testMember) {
			m.config.LogOutput = io.Discard
			if len(g.members) > 0 {
				m.snaps = fullStoreAt{fullStore{m.snaps, isFull}}
			}
		}
		a, log := g.found(3), &strings.Builder{}
		isFull.Store(true)
		restore := async(func() error { return restoreAt(a, distantIndex) })
		settle()
		g.must(a.Shutdown())
		require.Error(g, restore.Error())
		// A kill right after the reset of the log leaves only the snapshot.
		require.NoError(g, a.store.DeleteRange(must(a.store.FirstIndex()), must(a.store.LastIndex())))

		a.config.LogOutput, a.config.LogLevel = log, "warn"
		g.restart(a)
		isFull.Store(false)
		g.write(g.leader(), "new")
		settle()
		g.stop()

		require.Regexp(g, "(?s)don't go back.*can go back", log.String())
	})
}

// fullStoreAt is full only for snapshots from the distant index on.
type fullStoreAt struct{ fullStore }

func (s fullStoreAt) Create(v SnapshotVersion, index, term uint64, c Configuration, at uint64, t Transport) (SnapshotSink, error) {
	if index < distantIndex {
		return s.SnapshotStore.Create(v, index, term, c, at, t)
	}
	return s.fullStore.Create(v, index, term, c, at, t)
}

// persistFunc is an FSMSnapshot.
type persistFunc func(SnapshotSink) error

func (f persistFunc) Persist(sink SnapshotSink) error { return f(sink) }
func (persistFunc) Release()                          {}

// The node continues its old log if Save fails, discards that log if Commit succeeds, and stops if Commit fails.
func TestSnapshotOfASkipReportsWhatTheStoreHas(t *testing.T) {
	errPersist := errors.New("no room")
	for name, c := range map[string]struct {
		persist                persistFunc
		saveFails, commitFails bool
	}{
		"stored":            {persist: SnapshotSink.Close},
		"failed":            {persist: func(SnapshotSink) error { return errPersist }, saveFails: true},
		"silently dropped":  {persist: SnapshotSink.Cancel, saveFails: true},
		"stored and failed": {persist: func(s SnapshotSink) error { return errors.Join(s.Close(), errPersist) }, commitFails: true},
	} {
		t.Run(name, func(t *testing.T) {
			_, link := NewInmemTransport("")
			store := &snapshotStore{store: must(NewFileSnapshotStore(t.TempDir(), 1, io.Discard)), stable: NewInmemStore(), trans: link}
			self := []jraft.Peer{{ID: "a", Addr: "a:1"}}
			w := must(store.create(jraft.SnapshotMeta{
				Last: jraft.LogID{Term: 2, Index: distantIndex}, Configuration: jraft.Configuration{Index: 5, Voters: self, Outgoing: self},
			}))

			err := saver{FSMSnapshot: c.persist}.Save(t.Context(), w)

			require.Equal(t, c.saveFails, err != nil, err)
			if err == nil {
				_, err = w.Commit()
				require.Equal(t, c.commitFails, err != nil, err)
			}
		})
	}
}

// The leader's state machine already has the state of the skip's snapshot.
func TestLeaderDoesNotRestoreTheSnapshotOfItsSkip(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		require.NoError(g, restoreAt(a, distantIndex))
		require.Equal(g, 3, a.state.restores, "the trial, the member's own state, and the backup")
	})
}
