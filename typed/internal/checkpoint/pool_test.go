package checkpoint

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/typed/internal/btree"
)

const (
	testLeast = 16 << 10
	testLimit = poolFactor * testLeast
	// testBatch is the size of the changes of one batch of commands.
	testBatch = 256
)

// pooledGroup stands for a member of a Host. Its goroutine plays the applier.
type pooledGroup struct {
	fakeState
	// batches is unbuffered, so a send waits while the commands do.
	batches chan struct{}
	// total is the size of the changes of all groups.
	total       *atomic.Int64
	frozen      int
	checkpoints atomic.Int64
}

func (g *pooledGroup) Freeze() (*btree.Checkpoint, fsm.Saver, error) {
	g.frozen = g.unwritten
	g.checkpoints.Add(1)
	return g.fakeState.Freeze()
}

func (g *pooledGroup) Prune(*btree.Checkpoint) { g.add(-g.frozen) }

func (g *pooledGroup) add(bytes int) {
	g.unwritten += bytes
	g.total.Add(int64(bytes))
}

// startGroups starts n groups with one budget. Each write of a group takes as long as delay says.
func startGroups(t *testing.T, n int, delay func(group int) time.Duration) (groups []*pooledGroup, total *atomic.Int64) {
	total = new(atomic.Int64)
	o := kv.Options{Logger: slog.New(slog.DiscardHandler), Budget: new(kv.Budget)}
	for i := range n {
		g, writeTime := &pooledGroup{batches: make(chan struct{}), total: total}, delay(i)
		g.engine.ChangeBytes = testLeast
		g.engine.Before = func(isWrite bool) error {
			if isWrite {
				time.Sleep(writeTime)
			}
			return nil
		}
		var err error
		g.disk, _, err = btree.OpenDisk(t.Context(), &g.engine, o)
		require.NoError(t, err)
		ended := make(chan struct{})
		t.Cleanup(func() {
			close(g.batches)
			<-ended
		})
		go g.run(NewWriter(g, g.disk, &g.engine, o.Logger), ended)
		groups = append(groups, g)
	}
	return groups, total
}

func (g *pooledGroup) run(w *Writer, ended chan struct{}) {
	defer close(ended)
	defer w.Close()
	wake := make(chan struct{}, 1)
	w.NoteStarted(func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	})
	for {
		select {
		case <-wake:
			w.Tend()
		case _, ok := <-g.batches:
			if !ok {
				return
			}
			w.BoundChanges()
			g.add(testBatch)
			w.NoteChanges()
		}
	}
}

// offer applies a batch, unless the group's commands are waiting.
func (g *pooledGroup) offer() bool {
	synctest.Wait()
	select {
	case g.batches <- struct{}{}:
		return true
	default:
		return false
	}
}

func TestChangesOfAllGroupsAreBoundedAndDrain(t *testing.T) {
	const n = 64
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				groups, total := startGroups(t, n, func(int) time.Duration { return time.Duration(r.IntN(1<<(5*seed))) * time.Millisecond })
				for range 150 {
					g := groups[r.IntN(n)]
					for range r.IntN(50) {
						g.offer()
					}
					require.LessOrEqual(t, total.Load(), int64(testLimit*5/2+2*n*testBatch))
					time.Sleep(time.Millisecond)
				}

				time.Sleep(time.Hour)

				require.LessOrEqual(t, total.Load(), int64(testLimit/drainedShare), "idle groups must free their changes")
			})
		})
	}
}

func TestOneBusyGroupGetsCheckpointsOfTheFullSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups, _ := startGroups(t, 256, func(int) time.Duration { return 0 })
		for range 3*testLeast/testBatch + 10 {
			require.True(t, groups[0].offer())
		}
		require.EqualValues(t, 3, groups[0].checkpoints.Load())
	})
}

func TestHangingStoresStopNoOtherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups, total := startGroups(t, 16, func(i int) time.Duration { return time.Duration(i) * time.Hour })
		for _, g := range groups[1:] {
			for g.offer() {
			}
		}
		require.Greater(t, total.Load(), int64(testLimit*3/2))

		for range 1000 {
			require.True(t, groups[0].offer())
		}
	})
}

func TestStartThatHasDoneWorkKeepsItsCheckpoint(t *testing.T) {
	for name, work := range map[string]func(*btree.Disk){
		"a rewritten Map":  func(d *btree.Disk) { d.Load(0, func(func(string, []byte) bool) {}) },
		"a new executable": func(d *btree.Disk) { d.SetProgram(btree.Program{Executable: "new"}) },
	} {
		var s fakeState
		w, _ := s.open(t)
		w.account = new(pool).open(testLimit)
		work(s.disk)
		w.NoteReplaced()

		require.NoError(t, w.SkipUnchanged())
		w.NoteConfiguration(1)
		w.Close()

		require.Equal(t, 1, s.captures, name)
	}
}
