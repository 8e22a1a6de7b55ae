package apply

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

type starter func(a *Applier, report func(), failed func(error)) *Runner

// bothWays runs a test with runners that have their own goroutines, and with workers.
func bothWays(t *testing.T, test func(*testing.T, starter)) {
	t.Run("goroutine", func(t *testing.T) { test(t, Start) })
	t.Run("workers", func(t *testing.T) {
		w := NewWorkers()
		defer w.Close()
		test(t, w.Start)
	})
}

// enqueueOne gives a runner the command at an index.
func enqueueOne(r *Runner, i raft.Index) *outcome {
	list, waiters, outcomes := entries(1, i, i)
	r.Enqueue(&Work{Entries: list, Waiters: waiters})
	return outcomes[0]
}

// The test also fails if a goroutine is left in the end, although nothing was stopped.
func TestStuckStateMachinesDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, gate := NewWorkers(), make(chan struct{})
		var quick, stuck []*outcome
		for range 100 {
			hanging := &recorder{fail: func(raft.Entry) { <-gate }}
			stuck = append(stuck, enqueueOne(w.Start(New(hanging, 0), func() {}, nil), 1))
			quick = append(quick, enqueueOne(w.Start(New(&recorder{}, 0), func() {}, nil), 1))
		}
		synctest.Wait()
		for i := range quick {
			require.Equal(t, []int{1, 0}, []int{quick[i].calls, stuck[i].calls})
		}
		close(gate)
		synctest.Wait()
		for _, o := range stuck {
			require.Equal(t, 1, o.value)
		}
		<-time.After(3 * linger)
		synctest.Wait()
		require.Empty(t, w.idle)
		require.Nil(t, w.timer)
	})
}

func TestOneWorkerServesCommandsThatComeOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorkers()
		defer w.Close()
		seen := map[chan struct{}]bool{}
		for range 20 {
			enqueueOne(w.Start(New(&recorder{}, 0), func() {}, nil), 1)
			synctest.Wait()
			w.mu.Lock()
			for _, worker := range w.idle {
				seen[worker] = true
			}
			w.mu.Unlock()
			<-time.After(linger / 3)
		}
		require.Len(t, seen, 1)
	})
}

func TestShrinkingBetweenCommandsLosesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorkers()
		defer w.Close()
		var outcomes [8][500]*outcome
		var reported [8]raft.Index
		for g := range outcomes {
			a := New(&recorder{}, 0)
			r := w.Start(a, func() { reported[g] = a.Applied() }, nil)
			go func() {
				for i := range outcomes[g] {
					outcomes[g][i] = enqueueOne(r, raft.Index(i+1))
					r.Shrink()
					runtime.Gosched()
				}
			}()
		}
		synctest.Wait()
		for g := range outcomes {
			require.EqualValues(t, 500, reported[g])
			for i, o := range outcomes[g] {
				require.Equal(t, outcome{raft.LogID{Term: 1, Index: raft.Index(i + 1)}, i + 1, nil, 1}, *o)
			}
		}
	})
}

func TestShrinkFreesEntriesButNotResultsThatAreWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reports := NewWorkers(), 0
		defer w.Close()
		r := w.Start(New(&recorder{}, 0), func() { reports++ }, nil)
		list, waiters, _ := entries(1, 1, 100)
		list[0].Data = make([]byte, 1000)
		data := weak.Make(&list[0].Data[0])
		r.Enqueue(&Work{Entries: list, Waiters: waiters, Keep: true})
		clear(list)
		synctest.Wait()

		r.Shrink()
		synctest.Wait()
		runtime.GC()
		require.Nil(t, data.Value())
		require.Equal(t, 1, reports, "a report would wake the member")
		late := &outcome{}
		r.Enqueue(&Work{Late: []Late{{raft.LogID{Term: 1, Index: 3}, late}}})
		r.Shrink()
		synctest.Wait()
		require.Equal(t, 3, late.value)
		require.Nil(t, r.applier.history.ring)
	})
}
